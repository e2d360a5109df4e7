/** The calls that a shop of the demo makes on its region, for one session. */
import type { SessionApi } from '@sojourn/core'
import type { CartLine } from './ledger.js'

export const createShop = (sessions: SessionApi, id: string) => ({
  logIn: () => sessions.create({}, { id }),
  add: (line: CartLine) =>
    sessions.update(
      id,
      (data) => {
        data.cart ??= []
        data.cart.push(line)
      },
      { merge: ['/cart'] },
    ),
  show: () => sessions.get<{ cart?: CartLine[] }>(id),
  logOut: () => sessions.end(id, { reason: 'logout' }),
})
