/**
 * The setup of the simulated runs that test logins and events: three regions with accurate clocks, no lost frames, and
 * reliable disks. The plan has no steps, because these runs draw their calls and faults as they go.
 */

import type { Prng } from '../machine/prng.js'
import type { Plan } from '../world/plan.js'

export const REGIONS = ['ap', 'eu', 'us'] as const
const IDLE_MS = 600_000
const MAX_LIFETIME_MS = 3_600_000

const perRegion = <T>(value: T) => Object.fromEntries(REGIONS.map((name) => [name, value]))

/** @param limits the values of `maxPerSubject` to choose from */
export const planOfLogins = (seed: number, random: Prng, limits = [undefined, 2, 3]): Plan => {
  const ways = REGIONS.flatMap((from) => REGIONS.filter((to) => to !== from).map((to) => `${from}>${to}`))
  const maxPerSubject = random.pick(limits)
  const options = {
    purgeGrace: 60_000,
    session: { idleTimeout: IDLE_MS, maxLifetime: MAX_LIFETIME_MS, ...(maxPerSubject && { maxPerSubject }) },
    links: { heartbeat: 1_000, timeout: 3_000, maxReconnectDelay: 1_000 },
    consistency: { timeout: 500 },
    fsync: 'always' as const,
    reuse: random.pick(['refuse', 'end'] as const),
  }
  return {
    seed,
    regions: [...REGIONS],
    options: perRegion(options),
    wires: Object.fromEntries(
      ways.map((way) => [way, { latencyMs: 20, jitterMs: 10, bytesPerMs: 10_000, loss: 0, duplication: 0.01 }]),
    ),
    disks: perRegion({ writeMs: 1, syncMs: 2, appendMs: 0 }),
    clocks: perRegion(0),
    faults: [],
    steps: [],
    endsAt: 0,
  }
}
