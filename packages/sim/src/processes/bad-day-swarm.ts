/**
 * Adds a *bad day* to the end of a plan: one long fault in a database region, after all others are over. Meanwhile, a
 * load balancer sends calls to the healthy processes, and `checkers/liveness.ts` requires them to succeed.
 */
import { Prng } from '../machine/prng.js'
import type { OperationStep, Plan } from '../world/plan.js'
import type { ProcessFaultKind, ProcessFaultStep } from './plan.js'

/** The silence of a connection, and then the longest lease. */
const UNREACHABLE_LEASES = 11

/** For each fault, the lease periods after its start in which calls may still fail. */
const TOLERATED_LEASES = {
  'storage-late': 0,
  'keys-hang': 0,
  'newcomer-unreachable': 0,
  'process-kill': 2,
  'process-pause': 2,
  'process-cut': 3,
  'process-unreachable': UNREACHABLE_LEASES,
  'process-apart': UNREACHABLE_LEASES,
} as const satisfies { readonly [kind in ProcessFaultKind]?: number }

/** The bound of LIVE-1 for a fault, in a region of `processCount` processes. */
const toleratedMsOf = (fault: keyof typeof TOLERATED_LEASES, leaseMs: number, processCount: number): number => {
  const leases = TOLERATED_LEASES[fault]
  if (leases !== UNREACHABLE_LEASES) return leases * leaseMs
  // An idle process checks one other process in each period, and a connection gets three seconds at any lease.
  const idleLeases = 1.5 * Math.max(0, processCount - 2)
  return Math.ceil((leases + idleLeases) * leaseMs) + (leaseMs < 1_000 ? 3_000 : 0)
}

/** The time for the earlier faults to end, and for the region to recover. */
const CALM_MS = 35_000
/** The time in which calls must succeed. */
const SERVING_MS = 20_000
const FIRST_STEP = 60_001
const FIRST_SLOT = 300
const SLOT_COUNT = 6
const CALL_COUNT = 60

export const withBadDay = (plan: Plan): Plan => {
  const random = new Prng(`bad day ${plan.seed}`)
  const { sites, leaseMs, options } = plan.processes!
  const candidates = Object.entries(sites).filter(
    ([, { storage, processes }]) => storage === 'database' && processes.every(({ role = 'app' }) => role === 'app'),
  )
  if (candidates.length === 0 || random.chance(0.5)) return plan
  const [region, { processes }] = random.pick(candidates)
  const kinds = Object.keys(TOLERATED_LEASES) as (keyof typeof TOLERATED_LEASES)[]
  const fault = random.pick(kinds.filter((kind) => kind !== 'keys-hang' || options?.encryption))
  const toleratedMs = toleratedMsOf(fault, leaseMs, processes.length)
  const at = plan.endsAt + CALM_MS
  const ms = toleratedMs + SERVING_MS
  const drawProcess = () => random.int(0, processes.length - 1)
  const faultStep: ProcessFaultStep = {
    ...{ do: 'process-fault', at, fault, region, ms, toleratedMs },
    process: random.chance(0.5) ? undefined : drawProcess(),
    reset: random.chance(0.5),
  }
  const callStep = (kind: OperationStep['do'], index: number, callAt: number): OperationStep => ({
    ...{ do: kind, at: callAt, n: FIRST_STEP + index, client: `d${index}`, region, by: 1 },
    ...{ read: 'local', write: 'local', slot: FIRST_SLOT + (index % SLOT_COUNT), process: drawProcess() },
  })
  const calls = Array.from({ length: CALL_COUNT }, (_, index) =>
    index < SLOT_COUNT
      ? callStep('create', index, at - 500)
      : callStep(random.pick(['get', 'increment', 'create'] as const), index, at + random.between(0, ms)),
  )
  return { ...plan, endsAt: at + ms, steps: [...plan.steps, faultStep, ...calls].sort((a, b) => a.at - b.at) }
}
