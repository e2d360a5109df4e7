import type { FaultWindow } from '@sojourn/sim'
import type { RegionName } from '../wires.js'

const EVERY_MS = 50
/** After a longer delay, all processes may have been affected. */
const LATE_MS = 200

/** Records delays of this process as faults of every region. The returned function gives the longest so far. */
export const watchMachine = (
  regions: readonly RegionName[],
  now: () => number,
  faultWindows: FaultWindow[],
): (() => number) => {
  let last = now()
  let worst = 0
  setInterval(() => {
    const at = now()
    const late = at - last - EVERY_MS
    if (late > LATE_MS) for (const region of regions) faultWindows.push({ region, ways: [], from: last, until: at })
    worst = Math.max(worst, late)
    last = at
  }, EVERY_MS)
  return () => worst
}
