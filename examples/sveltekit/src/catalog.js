/** The shop's products, with prices in cents. A cart has only their ids and quantities, such as `{ tea: 2 }`. */
export const PRODUCTS = [
  { id: 'tea', name: 'Tea', cents: 450 },
  { id: 'honey', name: 'Honey', cents: 620 },
  { id: 'cheese', name: 'Käse', cents: 780 },
]

export const isProduct = (id) => PRODUCTS.some((product) => product.id === id)

export const linesOf = (cart = {}) =>
  PRODUCTS.filter(({ id }) => cart[id] > 0).map((product) => ({ ...product, quantity: cart[product.id] }))

/** The total is computed, because a stored one would be wrong after two overlapping requests. */
export const totalOf = (lines) => lines.reduce((sum, { cents, quantity }) => sum + cents * quantity, 0)

export const formatPrice = (cents) => `€${(cents / 100).toFixed(2)}`
