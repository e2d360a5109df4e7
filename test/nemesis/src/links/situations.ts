import type { Regions } from '../app/regions.js'
import { holdsWithin, pause } from '../pause.js'
import { waysBetween } from '../wan.js'
import type { RegionName } from '../wires.js'
import type { Users } from './users.js'

export interface Stage {
  readonly regions: Regions
  readonly users: Users
  /** The usual number of sessions. Bursts of edits and logins grow with it. */
  readonly sessions: number
  readonly faultMs: number
  /** Aborts when the links are in sync, or the wait for that is over. */
  readonly signal: AbortSignal
}

export interface Situation {
  readonly what: string
  /** The number of regions at its start. Default: 2. */
  readonly regions?: 3
  /** The share of the usual bandwidth. Default: 1. */
  readonly bandwidth?: number
  /** The multiple of the usual steady traffic. Default: 1. */
  readonly traffic?: number
  /** The regions that have users. Default: all. */
  readonly homes?: readonly RegionName[]
  /** The sender and the receiver of the backlog, between which logouts are timed. Default: `eu` and `us`. */
  readonly way?: readonly [from: RegionName, to: RegionName]
  /** True if no logout can arrive before the fault is over. */
  readonly isPartition?: boolean
  /** True if two regions write at the same steady rate throughout, so that the catch-up has an ideal time. */
  readonly isSteady?: boolean
  /** The number of users who alternate between `eu` and `us` while these are linked. */
  readonly travellers?: number
  /** Runs before traffic and bytes count. */
  readonly prepare?: (stage: Stage) => Promise<unknown>
  readonly play: (stage: Stage) => Promise<unknown>
}

const EU_US = waysBetween('eu', 'us')
/** These logins write 44 kB/s. */
const LOGIN_EVERY_MS = 100
const MAX_HANDOVER_MS = 60_000

/** Lasts as long as a fault, during which the region's users edit as many carts as there are sessions. */
const missEdits = ({ users, sessions, faultMs }: Stage, region: RegionName = 'eu') =>
  Promise.all([users.edit(region, sessions), pause(faultMs)])

const cutting =
  (ways: readonly string[]): Situation['play'] =>
  (stage) => {
    const heal = stage.regions.wires.cut(ways)
    return missEdits(stage).finally(heal)
  }

/** Starts a second instance of `us` in a database, and waits until it runs its half of the shards. */
const addInstance = async ({ regions }: Stage): Promise<void> => {
  if (!regions.isInDatabase) return
  const instance = await regions.start('us2')
  const hasShare = async () => ((await instance.call('shards'))?.length ?? 0) >= Math.floor(regions.shardCount / 2)
  if (!(await holdsWithin(MAX_HANDOVER_MS, hasShare))) throw new Error('the second instance of us got too few shards')
}

const replaceSender = async ({ regions, users, sessions }: Stage): Promise<void> => {
  await users.edit('us', sessions)
  if (regions.isInDatabase) return regions.stop('us2', 'SIGKILL')
  await regions.stop('us1', 'SIGTERM')
  await regions.start('us1')
}

const keepResetting = async ({ regions, faultMs, signal }: Stage): Promise<void> => {
  while (!signal.aborted) {
    const heal = regions.wires.cut(EU_US)
    heal()
    await pause(faultMs, signal)
  }
}

const keepLoggingIn = async ({ users, signal }: Stage): Promise<void> => {
  while (!signal.aborted) await Promise.all([users.logIn('eu', 1), users.logIn('us', 1), pause(LOGIN_EVERY_MS, signal)])
}

const BUSY: Situation = {
  what: 'A partition on half the bandwidth, while each region has 60 requests a second, and writes 52 kB/s with its logins',
  bandwidth: 0.5,
  traffic: 2,
  isPartition: true,
  isSteady: true,
  play(stage) {
    void keepLoggingIn(stage)
    return pause(stage.faultMs).finally(stage.regions.wires.cut(EU_US))
  },
}

export const SITUATIONS: { readonly [name: string]: Situation } = {
  thin: {
    what: 'Steady traffic, and then a burst of edits, on half the bandwidth',
    bandwidth: 0.5,
    async play({ users, sessions, faultMs }) {
      await pause(faultMs / 2)
      await users.edit('eu', sessions)
    },
  },
  cut: { what: 'The link is cut, misses a burst of edits, and heals', isPartition: true, play: cutting(EU_US) },
  busy: BUSY,
  alternate: {
    ...BUSY,
    what: 'Like busy, and 20 users with `follow` then change their region with each request',
    travellers: 20,
  },
  reset: {
    what: 'The connections are reset every 30 s (--seconds), twice just after a wave of logins',
    async play(stage) {
      const { users, sessions, faultMs } = stage
      await users.logIn('eu', sessions / 4)
      void keepResetting(stage)
      await Promise.all([pause(faultMs), pause(0.9 * faultMs).then(() => users.logIn('eu', sessions / 4))])
    },
  },
  'one-way': {
    what: 'One direction loses all bytes, and nobody is told',
    isPartition: true,
    play(stage) {
      const heal = stage.regions.wires.spoil(['eu>us'], { kind: 'swallow' })
      return missEdits(stage).finally(heal)
    },
  },
  wave: {
    what: 'A wave of logins adds half as many sessions again',
    play: ({ users, sessions }) => users.logIn('eu', sessions / 2),
  },
  restart: {
    what: 'During a partition, the sender restarts. On PostgreSQL, one of its two instances is killed instead',
    way: ['us', 'eu'],
    isPartition: true,
    prepare: addInstance,
    play(stage) {
      const heal = stage.regions.wires.cut(EU_US)
      return Promise.all([replaceSender(stage), pause(stage.faultMs)]).finally(heal)
    },
  },
  starved: {
    what: 'The receiver gets 3 % of a core, and stalls for up to 3 s. Its users have moved to the sender',
    homes: ['eu'],
    play: (stage) => Promise.all([stage.regions.instance('us1')!.starve(stage.faultMs), missEdits(stage)]),
  },
  join: { what: 'A third region joins', way: ['eu', 'ap'], play: ({ regions }) => regions.add('ap') },
  isolated: {
    what: 'One of three regions is cut off from both others',
    regions: 3,
    way: ['eu', 'ap'],
    isPartition: true,
    play: cutting(waysBetween('ap', 'eu', 'us')),
  },
  detour: {
    what: 'Two of three regions reach each other only through the third',
    regions: 3,
    way: ['eu', 'ap'],
    play: cutting(waysBetween('ap', 'eu')),
  },
}
