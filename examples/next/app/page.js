import { getSession } from '../sessions.js'

const add = async (form) => {
  'use server'
  const session = await getSession()
  session.cart ??= []
  session.cart.push(form.get('item'))
  await session.save()
}

export default async () => {
  const { cart = [] } = await getSession()
  return (
    <form action={add}>
      <p>Cart: {cart.join(', ')}</p>
      <input name="item" /> <button type="submit">Add</button>
    </form>
  )
}
