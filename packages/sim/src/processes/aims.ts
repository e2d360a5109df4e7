/**
 * A handwritten plan (the script of a simulated run) for seeded bugs in leases that random plans rarely expose. A
 * seeded bug is a deliberate edit of the product.
 */

import type { OperationStep, Plan } from '../world/plan.js'
import type { ProcessFaultKind, ProcessFaultStep, SitePlan } from './plan.js'

export const AIMED_AT_LEASES: readonly string[] = [
  'take-over-right-after-a-failover',
  'keep-a-lost-shard',
  'yield-after-two-pauses',
]

const PROCESSES = [0, 1, 2]
const LEASE_MS = 3_000
const CUT_AT = 5_000

/**
 * Returns a plan in which the other processes cannot reach the owner of the shard. Meanwhile, one process changes a
 * session, and all read it. Either the owner relies on its lease while the database fails over to a standby that lags,
 * or it is paused, and wakes up before the last calls. For `yield-after-two-pauses`, a process only pauses twice.
 */
export const aimedAtLeases = (bug: string, plan: Plan): Plan => {
  const hasFailover = bug === 'take-over-right-after-a-failover'
  const region = plan.regions[0]!
  const drawnSite = plan.processes!.sites[region]!
  const { clock, drift } = drawnSite.processes[0]!
  const processes = PROCESSES.map(() => ({ clock, drift }))
  const site: SitePlan = { ...drawnSite, storage: 'database', lagMs: 500, processes }
  const callStep = (kind: OperationStep['do'], at: number, process: number): OperationStep => ({
    ...{ do: kind, at, n: at, client: `user of process ${process}`, region, slot: 0, process },
    ...{ read: 'local', write: 'local', ...(kind === 'increment' && { by: 1 }) },
  })
  const faultStep = (fault: ProcessFaultKind, ms: number): ProcessFaultStep => ({
    ...{ do: 'process-fault', at: CUT_AT, fault, region, process: undefined, ms, reset: true },
  })
  const faults =
    bug === 'yield-after-two-pauses'
      ? [CUT_AT + LEASE_MS, CUT_AT + 3 * LEASE_MS].map((at) => ({
          ...faultStep('process-pause', LEASE_MS),
          at,
          process: 0,
        }))
      : [
          faultStep(hasFailover ? 'process-cut' : 'process-pause', 2 * LEASE_MS),
          faultStep('process-apart', 2 * LEASE_MS),
          ...(hasFailover ? [faultStep('storage-failover', 100)] : []),
        ]
  const times = Array.from({ length: 12 }, (_, round) => CUT_AT + 1_200 + (hasFailover ? 100 : 650) * round)
  return {
    ...plan,
    // With a peer, the next owner would wait for the link that the former one still has.
    regions: [region],
    processes: { sites: { [region]: site }, shards: 1, leaseMs: LEASE_MS, nearMs: 0.1, expires: false },
    steps: [
      { ...callStep('create', CUT_AT - 2_000, 0), idleMs: 10 * LEASE_MS },
      ...faults,
      // Only one process writes, because a write that waits at the former owner would hold up its reads.
      ...times.flatMap((at) => [
        callStep('increment', at, plan.seed % PROCESSES.length),
        ...PROCESSES.map((process) => callStep('get', at + 50 + process, process)),
      ]),
    ],
    endsAt: faults.at(-1)!.at + 3 * LEASE_MS,
  }
}
