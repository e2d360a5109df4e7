/** All calls that a shop makes. The demo page shows this file from its export on, so keep it short. */
import type { SessionApi } from '@sojourn/core'
import type { Line } from './ledger.js'

export const shop = (sessions: SessionApi, id: string) => ({
  logIn: () => sessions.create({}, { id }),
  add: (line: Line) =>
    sessions.update(
      id,
      (data) => {
        data.cart ??= []
        data.cart.push(line)
      },
      { merge: ['/cart'] },
    ),
  show: () => sessions.get<{ cart?: Line[] }>(id),
  logOut: () => sessions.end(id, { reason: 'logout' }),
})
