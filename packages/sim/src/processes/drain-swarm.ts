/**
 * Extends a random plan whose regions have several processes. It adds processes that drain while they serve, pauses that
 * outlast the timeouts of calls, and processes that run no shard.
 */
import { Prng } from '../machine/prng.js'
import type { Plan } from '../world/plan.js'
import type { ProcessFaultStep, SitePlan } from './plan.js'

/** Leaves half of the plans unchanged. */
export const withDrains = (plan: Plan): Plan => {
  const random = new Prng(`drains ${plan.seed}`)
  if (random.chance(0.5)) return plan
  const processes = plan.processes!
  const drawFault = (fault: ProcessFaultStep['fault'], durationsMs: readonly number[]): ProcessFaultStep => {
    const region = random.pick(plan.regions)
    const process = random.chance(0.5) ? undefined : random.int(0, processes.sites[region]!.processes.length - 1)
    const at = random.between(500, plan.endsAt)
    return { do: 'process-fault', at, fault, region, process, ms: random.pick(durationsMs), reset: random.chance(0.5) }
  }
  const faults = [
    ...Array.from({ length: random.int(1, 5) }, () => drawFault('process-drain', [5, 100, 1_500, 8_000])),
    ...(random.chance(0.2) ? [drawFault('process-pause', [12_000, 35_000])] : []),
  ]
  const sites = Object.entries(processes.sites).map(([region, site]) => [
    region,
    random.chance(0.2) ? withCaller(site) : site,
  ])
  return {
    ...plan,
    processes: { ...processes, sites: Object.fromEntries(sites) },
    steps: [...plan.steps, ...faults].sort((a, b) => a.at - b.at),
  }
}

/** Turns the last process into one with `runsShards: false`, unless it has another role. */
const withCaller = (site: SitePlan): SitePlan => {
  const last = site.processes.at(-1)!
  if ((last.role ?? 'app') !== 'app') return site
  return { ...site, processes: site.processes.with(-1, { ...last, role: 'caller' }) }
}
