/** Faults of processes that share a region, and of their storage. */
import type { Trouble } from '../history.js'
import { waysBetween } from '../network.js'
import { Remedies } from '../remedies.js'
import { WireFaults } from '../wire-faults.js'
import type { World } from '../world.js'
import type { MarkFaultKind, ProcessFaultKind, ProcessFaultStep } from './plan.js'
import type { RegionProcess } from './region-process.js'
import { databaseOf, type Site } from './site.js'

/** How much longer statements take on a slow database. */
const SLOWNESS = 50

export class ProcessFaults {
  readonly #world: World
  readonly #sites: ReadonlyMap<string, Site>
  readonly #remedies: Remedies
  readonly #wires: WireFaults
  readonly injected = new Map<ProcessFaultKind, number>()
  readonly troubles: Trouble[] = []

  constructor(world: World, sites: ReadonlyMap<string, Site>) {
    this.#world = world
    this.#sites = sites
    this.#remedies = new Remedies(world.time)
    this.#wires = new WireFaults(world.network, {}, this.#remedies)
  }

  inject(step: ProcessFaultStep): void {
    const { trace, time } = this.#world
    const site = this.#sites.get(step.region)!
    const process = site.process(step.process)
    trace.report(process.name, `*** ${step.fault} for ${(step.ms / 1_000).toFixed(1)} s`)
    if (!this.#apply(step, site, process)) return
    this.injected.set(step.fault, (this.injected.get(step.fault) ?? 0) + 1)
    this.troubles.push({ region: step.region, ways: [], from: time.now, until: time.now + step.ms })
  }

  /** Returns false if the fault has nothing to affect. */
  #apply({ fault, ms, reset, region }: ProcessFaultStep, site: Site, process: RegionProcess): boolean {
    const { database } = site
    if (isOfMarks(fault)) return this.#spoilMarks(fault, ms, site, process)
    const others = site.processes.filter((other) => other !== process)
    switch (fault) {
      case 'process-kill':
      case 'process-close':
        if (!process.running) return false
        if (fault === 'process-kill') process.kill()
        else process.stop()
        this.#remedies.restart(process, ms)
        return true
      case 'process-pause':
        if (!process.pause()) return false
        this.#remedies.later(ms, () => process.resume())
        return true
      case 'region-backup':
        site.backUp()
        return false
      case 'region-restore':
        if (!site.restore()) return false
        for (const each of site.processes) this.#remedies.restart(each, ms)
        return true
      case 'process-apart':
        this.#wires.cut(waysBetween([process.name], names(others)), reset, ms)
        return true
      case 'regions-apart':
        for (const other of this.#sites.values())
          if (other !== site) this.#wires.cut(waysBetween(names(site.processes), names(other.processes)), reset, ms)
        return true
      case 'successors-apart':
        for (const other of this.#sites.values())
          if (other !== site) this.#wires.cut(waysBetween(names(others), names(other.processes)), reset, ms)
        return true
      default:
        if (database === undefined) return false
    }
    switch (fault) {
      case 'process-cut':
        if (reset) database.reset(process.name)
        this.#wires.cut(waysBetween([process.name], [databaseOf(region)]), false, ms)
        return true
      case 'storage-slow':
        database.slowness = SLOWNESS
        this.#remedies.later(ms, () => {
          database.slowness = 1
        })
        return true
      case 'storage-hang':
        database.hang(ms)
        return true
      case 'storage-reset':
        database.reset()
        return true
      case 'storage-failover':
        this.#world.lost(region, database.failOver(ms), 'failover')
        return true
      default:
        return fault satisfies never
    }
  }

  #spoilMarks(fault: MarkFaultKind, ms: number, { marks }: Site, process: RegionProcess): boolean {
    if (marks === undefined) return false
    if (fault === 'marks-delete') marks.deleteAll()
    else if (fault !== 'marks-crash') marks.state = fault === 'marks-full' ? 'full' : 'broken'
    else
      marks.writing = (writer) => {
        if (writer !== process.running) return
        marks.writing = undefined
        process.kill()
        this.#remedies.restart(process, ms)
      }
    this.#remedies.later(ms, () => {
      marks.state = 'sound'
      marks.writing = undefined
    })
    return true
  }

  /** Repairs everything and stops further faults. */
  healAll(): void {
    this.#remedies.all()
    const startAll = () => {
      for (const { processes } of this.#sites.values()) for (const process of processes) process.start()
    }
    for (const { database } of this.#sites.values()) database?.heal()
    startAll()
    // A closing process is started after it has ended.
    this.#world.time.schedule(10_000, startAll)
  }
}

const isOfMarks = (fault: ProcessFaultKind): fault is MarkFaultKind => fault.startsWith('marks-')

const names = (processes: readonly RegionProcess[]): string[] => processes.map(({ name }) => name)
