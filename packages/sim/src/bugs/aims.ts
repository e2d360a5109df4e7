/**
 * Targeted plans for seeded bugs (deliberate edits of the product that the simulator must detect). Some bugs show in
 * only one random run among hundreds, so this file scripts the situation that they need.
 */

import { waysBetween } from '../machine/network.js'
import { AIMED_AT_MOVES, aimedAtMoves } from '../moves/aims.js'
import { AIMED_AT_LEASES, aimedAtLeases } from '../processes/aims.js'
import type { FaultStep, OperationKind, OperationStep, Plan, Step } from '../world/plan.js'

/** Builds a call on the one session of these plans. Its time also serves as its step number. */
const callStep = (
  at: number,
  region: string,
  kind: OperationKind,
  overrides?: Partial<OperationStep>,
): OperationStep => ({
  do: kind,
  at,
  n: Math.round(at),
  client: overrides?.app ? `${overrides.app}.u1` : `user of ${region}`,
  region,
  slot: 0,
  read: 'local',
  write: 'local',
  ...overrides,
})

const faultStep = (
  at: number,
  region: string,
  kind: FaultStep['fault'],
  ms: number,
  overrides?: Partial<FaultStep>,
): Step => ({
  do: 'fault',
  at,
  fault: kind,
  region,
  ms,
  ...overrides,
})

/** Cuts a region off from all others for 15 seconds. */
const isolate = ({ regions }: Plan, region: string): Step =>
  faultStep(2_000, region, 'partition', 15_000, { ways: waysBetween([region], regions), reset: true })

const times = <T>(count: number, make: (at: number) => T): T[] => Array.from({ length: count }, (_, at) => make(at))

const WRITE_TO_ALL = { write: 'all', timeoutMs: 5_000 } as const

/** Ends the session while the last region is down, and calls that region right after it has started. */
const endWhileRegionIsDown = (_: Plan, lastRegion: string): Step[] => [
  faultStep(2_000, lastRegion, 'kill', 3_000),
  callStep(3_000, 'ap', 'end'),
  ...times(60, (at) => callStep(5_000 + 5 * at, lastRegion, at % 2 ? 'add' : 'get')),
]

/** The steps that follow the creation of a session, by the name of the bug. */
const STEPS_BY_BUG: { readonly [bug: string]: (plan: Plan, lastRegion: string) => Step[] } = {
  'serve-before-catching-up': endWhileRegionIsDown,
  'ask-only-who-is-linked': endWhileRegionIsDown,
  'count-an-ack-twice': (plan, lastRegion) => [
    isolate(plan, lastRegion),
    ...times(8, (at) => callStep(3_000 + 200 * at, 'ap', 'add', WRITE_TO_ALL)),
    callStep(6_000, lastRegion, 'get'),
  ],
  // The last region loses the end that it has acknowledged, and then has nobody to ask.
  'ack-before-commit': (plan, lastRegion) => [
    faultStep(2_000, lastRegion, 'disk-full', 2_000, { amount: 0 }),
    callStep(2_100, 'ap', 'end', WRITE_TO_ALL),
    { ...isolate(plan, lastRegion), at: 3_000 },
    faultStep(3_100, lastRegion, 'kill', 2_000),
    callStep(12_000, lastRegion, 'get'),
  ],
  // The links of ap stop delivering, and break while its read is waiting.
  'a-silent-region-counts': (plan) => [
    faultStep(2_000, 'ap', 'partition', 5_000, { ways: waysBetween(['ap'], plan.regions) }),
    callStep(2_010, 'eu', 'end', { write: 'majority', timeoutMs: 5_000 }),
    callStep(2_700, 'ap', 'get', { read: 'majority', timeoutMs: 5_000 }),
    { ...isolate(plan, 'ap'), at: 2_800 },
  ],
  // eu receives the end from ap but does not relay it, because ap seems to be linked with the last region.
  'claim-without-needs': (_, lastRegion) => [
    faultStep(2_000, 'ap', 'one-way', 2_500, { ways: [`ap>${lastRegion}`] }),
    callStep(2_100, 'ap', 'end'),
    callStep(2_500, 'eu', 'end', WRITE_TO_ALL),
    callStep(3_500, lastRegion, 'get'),
  ],
  // ap and eu write in turns while the last region's disk stalls. That region merges its many pending acknowledgements
  // into one for each peer, and each of the two then needs the other.
  'one-link-after-the-other': (_, lastRegion) => [
    callStep(1_500, 'eu', 'create', { ...WRITE_TO_ALL, slot: 1 }),
    faultStep(2_000, lastRegion, 'disk-stall', 2_000),
    ...times(40, (at) => callStep(2_010 + 40 * at, at % 2 ? 'eu' : 'ap', 'add', { slot: at % 2 })),
  ],
  'drop-the-journal-before-its-rows': (plan) => [
    isolate(plan, 'ap'),
    ...times(300, (at) => callStep(2_100 + 50 * at, 'ap', 'add')),
    ...times(20, (at) =>
      faultStep(2_500 + 700 * at, 'ap', 'crash-in-call', 100, { amount: 1 + ((plan.seed + at) % 20) }),
    ),
  ],
  // ap returns to a copy of its disk while it is cut off, and writes again before its peers can object.
  'go-on-without-asking': (plan) => [
    callStep(1_500, 'ap', 'add', WRITE_TO_ALL),
    faultStep(2_000, 'ap', 'rollback', 10_000, { amount: 100 }),
    callStep(10_000, 'ap', 'add', WRITE_TO_ALL),
    { ...isolate(plan, 'ap'), at: 11_900 },
    ...times(5, (at) => callStep(15_000 + 1_000 * at, 'ap', 'add')),
  ],
  // All apps update one field at the same moments. In many plans, two of them use the same region.
  'update-without-a-condition': ({ clients }) =>
    Object.keys(clients!.apps).flatMap((app, index) =>
      times(5, (at) => callStep(3_000 + 1_000 * at + index, '', 'set', { app, field: 'f0' })),
    ),
  'believe-the-second-server': ({ clients }) => {
    const app = 'app-1'
    const [first, ...others] = clients!.apps[app]!.regions
    return [
      ...others.map((region) => faultStep(2_000, region, 'disk-full', 5_000)),
      { do: 'client-fault', at: 2_500, fault: 'answer-crash', app, region: first!, ms: 8_000, amount: 1, before: true },
      callStep(2_501, '', 'end', { app }),
    ]
  },
}

/** The same for bugs that anti-entropy would repair, or that show only when a region is sent whole records. */
const SCAN_STEPS_BY_BUG: typeof STEPS_BY_BUG = {
  // The older of two sessions changes, so it must move behind the other one in the feed.
  'keep-the-old-place-in-the-feed': (plan, lastRegion) => [
    callStep(1_500, 'ap', 'create', { ...WRITE_TO_ALL, slot: 1 }),
    isolate(plan, lastRegion),
    ...times(30, (at) => callStep(3_000 + 100 * at, 'ap', 'add')),
  ],
  // Two regions change different fields at once, and each then takes the other's change for the only head.
  'concurrent-on-the-bytes': () => [
    callStep(3_000, 'ap', 'set', { field: 'f0' }),
    callStep(3_001, 'eu', 'set', { field: 'f1' }),
  ],
  // The last region keeps using a session that the others have ended.
  'purge-tombstones-early': (plan, lastRegion) => [
    isolate(plan, lastRegion),
    callStep(2_100, 'ap', 'end'),
    callStep(2_200, 'ap', 'create', { slot: 1 }),
    ...times(30, (at) => callStep(2_500 + 100 * at, 'ap', 'add', { slot: 1 })),
    callStep(16_000, lastRegion, 'add'),
  ],
  // Nobody hears the changes of eu, which then merges one from ap. It must not conclude that ap has the whole record.
  'name-an-origin-of-a-merge': ({ regions }) => [
    faultStep(2_000, 'eu', 'one-way', 8_000, { ways: regions.filter((to) => to !== 'eu').map((to) => `eu>${to}`) }),
    ...times(30, (at) => callStep(2_100 + 50 * at, 'eu', 'add')),
    callStep(3_800, 'ap', 'add'),
  ],
}

/** Returns the options of a plan with journals that keep nothing for peers, and without digests that repair a loss. */
const withoutBacklogs = ({ options }: Plan): Plan['options'] =>
  Object.fromEntries(
    Object.entries(options).map(([region, { limits, links, ...rest }]) => [
      region,
      {
        ...rest,
        limits: { ...limits, maxBacklogBytes: 1, maxRecentCommits: 1, checkpointBytes: 500 },
        links: { ...links, digestInterval: 3_600_000 },
      },
    ]),
  )

export const AIMED_BUGS: readonly string[] = [
  ...Object.keys(STEPS_BY_BUG),
  ...Object.keys(SCAN_STEPS_BY_BUG),
  ...AIMED_AT_LEASES,
  ...AIMED_AT_MOVES,
]

/** Replaces the steps of a plan with those that expose a bug. Returns the plan unchanged for other bugs. */
export const aimedAt = (bug: string, plan: Plan): Plan => {
  if (AIMED_AT_LEASES.includes(bug)) return aimedAtLeases(bug, plan)
  if (AIMED_AT_MOVES.includes(bug)) return aimedAtMoves(bug, plan)
  const targetedSteps = (STEPS_BY_BUG[bug] ?? SCAN_STEPS_BY_BUG[bug])?.(plan, plan.regions.at(-1)!)
  if (targetedSteps === undefined) return plan
  const steps = [callStep(1_000, 'ap', 'create', WRITE_TO_ALL), ...targetedSteps].sort((a, b) => a.at - b.at)
  return {
    ...plan,
    ...(bug in SCAN_STEPS_BY_BUG && { options: withoutBacklogs(plan), held: [] }),
    steps,
    faults: [...new Set(steps.flatMap((step) => (step.do === 'fault' ? step.fault : [])))],
    endsAt: 20_000,
  }
}
