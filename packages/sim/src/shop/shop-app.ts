/** The calls that a shop of the demo makes on its region, for one session. */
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
