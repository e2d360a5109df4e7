import { Form } from 'react-router'
import { sessionContext } from './session.server.js'

export const loader = ({ context }) => context.get(sessionContext).cart ?? []

export const action = async ({ request, context }) => {
  const session = context.get(sessionContext)
  session.cart ??= []
  session.cart.push((await request.formData()).get('item'))
}

export default ({ loaderData }) => (
  <Form method="post">
    <p>Cart: {loaderData.join(', ')}</p>
    <input name="item" /> <button type="submit">Add</button>
  </Form>
)
