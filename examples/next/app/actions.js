'use server'
import { refresh } from 'next/cache'
import { notFound, redirect } from 'next/navigation'
import { isProduct } from '../catalog.js'
import { getSession } from '../sessions.js'

const changeCart = async (form, change) => {
  const product = form.get('product')
  if (!isProduct(product)) notFound()
  const session = await getSession()
  session.cart ??= {}
  change(session.cart, product)
  await session.save()
  refresh() // Next.js does not know that the page depends on the session
  redirect('/', 'replace') // without JavaScript, a reload would otherwise send the form again
}

export const add = async (form) =>
  changeCart(form, (cart, product) => {
    cart[product] = (cart[product] ?? 0) + 1
  })

export const remove = async (form) => changeCart(form, (cart, product) => delete cart[product])
