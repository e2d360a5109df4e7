/** Draws the network, the traffic and the mishap of a world with thin links (`world.ts`). */
import type { Prng } from '../machine/prng.js'
import type { Plan } from '../world/plan.js'

/** The bytes that the write of one field takes on a link, with its share of the headers. */
export const DELTA_BYTES = 260

/**
 * The ways in which a link falls behind. `wave`: many users log in at once. `join`: a region starts empty. `cut beyond
 * the journal`: the sender's journal has dropped the commits of the partition.
 */
const MISHAPS = ['cut', 'cut and restart', 'cut and crash', 'cut beyond the journal', 'wave', 'join', 'pause'] as const

export type LinkSetting = ReturnType<typeof settingOf>

export const settingOf = (random: Prng) => {
  const bytesPerMs = random.pick([12, 20, 30])
  /** The share of a link that the steady writes take. */
  const load = random.pick([0.1, 0.3, 0.5])
  const mishap = random.pick(MISHAPS)
  const writesPerSecond = (load * bytesPerMs * 1_000) / DELTA_BYTES
  return {
    regions: random.pick([2, 2, 3]),
    bytesPerMs,
    roundTripMs: random.pick([10, 80, 250]),
    load,
    writesPerSecond,
    sessions: 120,
    recordBytes: random.pick([1_500, 4_000]),
    mishap,
    cutMs: random.pick([10_000, 25_000]),
    /** The time between two resets of the links, as a load balancer makes them. */
    resetMs: random.pick([undefined, undefined, 8_000]),
    appendMs: random.pick([0, 3]),
  }
}

export const planOfLinks = (seed: number, setting: LinkSetting): Plan => {
  const regions = ['eu', 'us', 'ap'].slice(0, setting.regions).sort()
  const each = <T>(names: readonly string[], value: T) => Object.fromEntries(names.map((name) => [name, value]))
  const ways = regions.flatMap((from) => regions.filter((to) => to !== from).map((to) => `${from}>${to}`))
  const { bytesPerMs, roundTripMs, appendMs } = setting
  const options = {
    purgeGrace: 60_000,
    session: { idleTimeout: 3_600_000, maxLifetime: 86_400_000 },
    links: { maxReconnectDelay: 1_000, digestInterval: 10_000 },
    fsync: 'always' as const,
    limits: { maxRecentCommits: 32, checkpointBytes: 32 * 1024 },
  }
  return {
    seed,
    regions,
    options: each(regions, options),
    wires: each(ways, { latencyMs: roundTripMs / 2, jitterMs: 2, bytesPerMs, loss: 0, duplication: 0 }),
    disks: each(regions, { writeMs: 1, syncMs: 1, appendMs }),
    clocks: each(regions, 0),
    faults: [],
    steps: [],
    endsAt: 0,
  }
}
