/**
 * Extends a random plan whose regions have several processes. It adds processes that drain while they serve, pauses that
 * outlast the timeouts of calls, processes that run no shard, and processes on standby.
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

/** In a third of the regions, puts all apps on standby, or all but the first. */
export const withStandbys = (plan: Plan): Plan => {
  const random = new Prng(`standbys ${plan.seed}`)
  const processes = plan.processes!
  const sites = Object.entries(processes.sites).map(([region, site]) => {
    if (!random.chance(1 / 3)) return [region, site]
    const firstStandby = random.pick([0, 1, 1])
    const roles = site.processes.map((process, number) =>
      number >= firstStandby && (process.role ?? 'app') === 'app' ? { ...process, role: 'standby' } : process,
    )
    return [region, { ...site, processes: roles }]
  })
  return { ...plan, processes: { ...processes, sites: Object.fromEntries(sites) } }
}

/** Turns the last process into one with `runsShards: false`, unless it has another role. */
const withCaller = (site: SitePlan): SitePlan => {
  const last = site.processes.at(-1)!
  if ((last.role ?? 'app') !== 'app') return site
  return { ...site, processes: site.processes.with(-1, { ...last, role: 'caller' }) }
}
