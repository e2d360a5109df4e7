import { error, redirect } from '@sveltejs/kit'
import { isProduct, linesOf } from '../catalog.js'

export const load = ({ locals: { session } }) => {
  // Start a visitor's session with the page. Otherwise, the first clicks in two tabs would each start one.
  session.cart ??= {}
  return { user: session.user, lines: linesOf(session.cart) }
}

const productIn = async (request) => {
  const product = (await request.formData()).get('product')
  return isProduct(product) ? product : error(404, 'No such product')
}

// Each action ends with a redirect, so that a reload does not repeat it.
export const actions = {
  async add({ request, locals: { session } }) {
    const product = await productIn(request)
    session.cart ??= {}
    session.cart[product] = (session.cart[product] ?? 0) + 1
    redirect(303, '/')
  },

  async remove({ request, locals: { session } }) {
    const product = await productIn(request)
    delete session.cart?.[product]
    redirect(303, '/')
  },

  async login({ request, locals }) {
    const name = (await request.formData()).get('user')
    const user = typeof name === 'string' ? name.trim() : ''
    if (user === '' || user.length > 40) error(400, 'Enter a name of up to 40 characters.')
    // Check the password here: this shop believes everybody.

    // A visitor keeps the cart, but a second user must not get that of the first.
    if (locals.session.user && locals.session.user !== user) await locals.session.regenerate()
    locals.session.user = user
    redirect(303, '/')
  },

  async logout({ locals }) {
    await locals.session.destroy()
    redirect(303, '/')
  },
}
