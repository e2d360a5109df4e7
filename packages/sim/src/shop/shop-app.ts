/** All calls that a shop makes. The demo page shows this file from its export on, so keep it short. */
import type { SessionApi } from '@sojourn/core'
import type { Cart } from './ledger.js'

export const shop = (sessions: SessionApi, id: string) => ({
  logIn: () => sessions.create({}, { id }),
  add: (line: number, product: string) => sessions.update(id, { [line]: product }),
  show: () => sessions.get<Cart>(id),
  logOut: () => sessions.end(id, { reason: 'logout' }),
})
