/**
 * Extends a random plan (the script of a simulated run) whose regions have several processes. It adds random options,
 * non-owners (scripts and commands), batches of calls that are not awaited, and restores from a backup.
 */
import { CALL_OPTIONS } from '@sojourn/core/internal'
import { Prng } from '../machine/prng.js'
import type { OperationStep, Plan, Step } from '../world/plan.js'
import { drawOptions } from './options.js'
import type { BatchCall, BatchStep, ProcessesPlan, ProcessFaultStep, Role, SitePlan } from './plan.js'

/** Names of call options. Used as fields of session data, they reveal a layer that confuses data with options. */
const OPTION_NAMES = [...new Set(Object.values(CALL_OPTIONS).flatMap((options) => Object.keys(options)))]

/**
 * Leaves about a third of the plans unchanged.
 * @param restoreProbability the fraction of the other plans in which a region is restored
 */
export const withOptions = (plan: Plan, processes: ProcessesPlan, restoreProbability = 0.25): Plan => {
  const random = new Prng(`options of processes ${plan.seed}`)
  if (random.chance(0.3)) return plan
  const options = drawOptions(random)
  const restoredRegion = random.chance(restoreProbability) ? random.pick(plan.regions) : undefined
  const sites = Object.fromEntries(
    Object.entries(processes.sites).map(([region, site]) => [
      region,
      withRoles(random, site, region === restoredRegion),
    ]),
  )
  const steps = [
    ...plan.steps,
    ...drawBatches(random, plan, sites, options),
    ...(restoredRegion ? drawRestore(random, plan, restoredRegion, sites[restoredRegion]!) : []),
  ]
  return {
    ...plan,
    processes: { ...processes, sites, options, hasNotes: processes.hasNotes ?? restoredRegion !== undefined },
    steps: steps.sort((a, b) => a.at - b.at),
  }
}

/** Assigns roles to the processes. At most one is a non-owner, and never the first. */
const withRoles = (random: Prng, site: SitePlan, isRestored: boolean): SitePlan => {
  const lastProcess = site.processes.length - 1
  const roleOf = (number: number): Role => {
    if (number === lastProcess && lastProcess > 0 && random.chance(0.4))
      return random.pick(['script', 'command'] as const)
    return isRestored && number % 2 === 0 ? 'server' : 'app'
  }
  return { ...site, processes: site.processes.map((process, number) => ({ ...process, role: roleOf(number) })) }
}

/** Draws batches of calls, about half of them at the time of a fault. */
const drawBatches = (
  random: Prng,
  { regions, endsAt, steps }: Plan,
  sites: ProcessesPlan['sites'],
  options: NonNullable<ProcessesPlan['options']>,
): BatchStep[] => {
  const faults = steps.filter((step): step is ProcessFaultStep => step.do === 'process-fault')
  // A batch stays within the session limit, because further logins would end other sessions at an unpredictable time.
  const maxLogins = options['session.atLimit'] === 'refuse' ? undefined : (options['session.maxPerSubject'] as number)
  return Array.from({ length: random.int(4, 16) }, (_, n): BatchStep => {
    const fault = faults.length > 0 && random.chance(0.5) ? random.pick(faults) : undefined
    const region = fault?.region ?? random.pick(regions)
    const at = fault ? Math.max(0, fault.at + random.between(-5, 50)) : random.between(300, endsAt)
    const batch = { do: 'errand', at, n, region, process: random.int(0, sites[region]!.processes.length - 1) } as const
    if (random.chance(0.7)) return { ...batch, calls: drawCalls(random, maxLogins) }
    return { ...batch, isCrowd: true, calls: [0, 1, 2].map((session) => ({ do: 'login', session })) }
  })
}

/** Draws the calls of one batch. Its first call always creates a session. */
const drawCalls = (random: Prng, maxLogins = Number.POSITIVE_INFINITY): BatchCall[] => {
  const calls: BatchCall[] = []
  let sessionCount = 0
  let loginCount = 0
  for (let remaining = random.int(3, 12); remaining > 0; remaining--) {
    const drawnKind = random.weighted({
      create: 1,
      login: 2,
      update: 5,
      increment: 2,
      get: 1,
      elevate: 1,
      end: 1,
      endSubject: 1,
    })
    // A batch begins by creating a session, and a login beyond the limit becomes a plain creation.
    const wantedKind = sessionCount === 0 && drawnKind !== 'login' ? 'create' : drawnKind
    const kind =
      (wantedKind === 'login' || wantedKind === 'elevate') && loginCount++ >= maxLogins ? 'create' : wantedKind
    const session = kind === 'create' || kind === 'login' ? sessionCount++ : random.int(0, sessionCount - 1)
    if (kind === 'endSubject') calls.push({ do: kind })
    else if (kind === 'update')
      calls.push({ do: kind, session, field: random.pick([random.pick(OPTION_NAMES), 'subject', 'id']) })
    else calls.push({ do: kind, session })
  }
  return calls
}

/** The first step number of the calls around a restore, and the slots (numbered places for sessions) that they use. */
const FIRST_RESTORE_STEP = 40_001
const SLOTS = [200, 201, 202, 203]

/** Ends sessions after a backup, and reads them while the restored region cannot reach the other one. */
const drawRestore = (random: Prng, { endsAt }: Plan, region: string, { processes }: SitePlan): Step[] => {
  const at = random.between(2_000, Math.max(2_000, endsAt - 12_000))
  let nextStepNumber = FIRST_RESTORE_STEP
  const callEachSlot = (kind: OperationStep['do'], afterMs: number): OperationStep[] =>
    SLOTS.map((slot) => ({
      ...{ do: kind, at: at + afterMs, n: nextStepNumber++, client: 'r0', region, slot, read: 'local', write: 'all' },
      process: random.int(0, processes.length - 1),
    }))
  const faultStep = (kind: ProcessFaultStep['fault'], afterMs: number, ms: number): ProcessFaultStep => ({
    ...{ do: 'process-fault', at: at + afterMs, fault: kind, region, process: 0, ms, reset: true },
  })
  return [
    ...callEachSlot('create', 0),
    faultStep('region-backup', 500, 0),
    ...callEachSlot('end', 600),
    faultStep('region-restore', 1_500, 100),
    faultStep('regions-apart', 1_500, random.pick([100, 3_000, 6_000])),
    ...Array.from({ length: 8 }, () => callEachSlot('get', random.between(1_600, 9_000))).flat(),
  ]
}
