export const load = ({ locals }) => ({ cart: locals.session.cart ?? [] })

export const actions = {
  async default({ request, locals: { session } }) {
    session.cart ??= []
    session.cart.push((await request.formData()).get('item'))
  },
}
