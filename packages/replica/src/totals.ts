/** The counters that a replica reports as `status().totals`. */
import type { RepairCause } from './agreement/record-repair.js'

export const newTotals = () => ({
  commits: 0,
  refused: {} as Record<string, number>,
  repaired: { read: 0, digest: 0, corrupt: 0 } as Record<RepairCause, number>,
  refusedItems: 0,
  catchUps: 0,
  fullCatchUps: 0,
  corrupt: 0,
})
