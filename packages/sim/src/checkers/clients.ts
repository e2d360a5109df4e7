/**
 * Checks the clients of a simulated run: calls end in time [NET-2], clients return to their nearest server [NET-4], no
 * connection ends with a protocol error [WIRE-4], and servers free the memory of clients that are gone [BUDGET-1].
 */
import { violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'

/** Allowed lateness: timers need a tick, and a call that is due during a pause ends after it. */
const MAX_LATENESS_MS = 20

export const checkClients: Checker = function* ({ operations, clients }) {
  if (clients === undefined) return
  for (const description of clients.protocolErrors) yield violation('WIRE-4', `a connection was ended: ${description}`)
  for (const op of operations) {
    if (op.app === undefined || op.dueAt === undefined) continue
    const description = `${op.kind} of ${op.app} at ${op.invokedAt.toFixed(0)} ms`
    if (op.outcome === 'pending') yield violation('NET-2', `${description} came to nothing`)
    else if (op.returnedAt! > op.dueAt + MAX_LATENESS_MS)
      yield violation(
        'NET-2',
        `${description} took until ${op.returnedAt!.toFixed(0)} ms, and was due at ${op.dueAt.toFixed(0)} ms`,
      )
  }
  for (const { app, region, nearest, inFlight } of clients.settledApps) {
    if (nearest !== undefined && region !== nearest)
      yield violation('NET-4', `${app} is at ${region ?? 'no server'}, its nearest one is ${nearest}`)
    if (inFlight > 0) yield violation('NET-2', `${inFlight} calls of ${app} wait though all is well`)
  }
  for (const { region, usage } of clients.leftovers)
    for (const [label, value] of Object.entries(usage))
      if (value > 0) yield violation('BUDGET-1', `${region} keeps ${value} ${label} for clients that are gone`)
}
