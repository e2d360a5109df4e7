import { Suspense } from 'react'
import { getSession } from '../sessions.js'

const add = async (form) => {
  'use server'
  const session = await getSession()
  session.cart ??= []
  session.cart.push(form.get('item'))
  await session.save()
}

const Cart = async () => {
  const { cart = [] } = await getSession()
  return <p>Cart: {cart.join(', ')}</p>
}

export default () => (
  <form action={add}>
    <Suspense>
      <Cart />
    </Suspense>
    <input name="item" /> <button type="submit">Add</button>
  </form>
)
