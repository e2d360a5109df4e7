/**
 * Injects and repairs the faults of a simulated run whose regions have several processes. Processes die, pause or are
 * cut off, and their shared directory or database fills up, hangs or fails over. The duration of every fault is
 * recorded, so that checkers can tell when a failed call is excusable.
 */

import { waysBetween } from '../machine/network.js'
import { Repairs } from '../regions/repairs.js'
import { WireFaults } from '../regions/wire-faults.js'
import type { FaultWindow } from '../world/history.js'
import type { World } from '../world/world.js'
import { EVENTS } from './admin-calls.js'
import type { Location } from './location.js'
import type { ProcessFaultKind, ProcessFaultStep } from './plan.js'
import type { RegionProcess } from './region-process.js'
import type { Site } from './site.js'

/** The factor by which statements take longer on a slow database. */
const SLOWDOWN_FACTOR = 50

/** Two seconds of the default lease. */
const LATE_LEASE_SHARE = 2 / 3

export class ProcessFaults {
  readonly #world: World
  /** The regions, by name. */
  readonly #sites: ReadonlyMap<string, Site>
  readonly #repairs: Repairs
  readonly #wireFaults: WireFaults
  readonly injected = new Map<ProcessFaultKind, number>()
  readonly faultWindows: FaultWindow[] = []

  constructor(world: World, sites: ReadonlyMap<string, Site>) {
    this.#world = world
    this.#sites = sites
    this.#repairs = new Repairs(world.time)
    this.#wireFaults = new WireFaults(world.network, {}, this.#repairs)
  }

  inject(step: ProcessFaultStep): void {
    const { trace, time } = this.#world
    const site = this.#sites.get(step.region)!
    const process = site.process(step.process)
    trace.report(process.name, `*** ${step.fault} for ${(step.ms / 1_000).toFixed(1)} s`)
    if (!this.#apply(step, site, process)) return
    this.injected.set(step.fault, (this.injected.get(step.fault) ?? 0) + 1)
    const isStop = ['process-kill', 'process-close', 'process-drain', 'region-kill'].includes(step.fault)
    const from = time.now
    const until = time.now + step.ms
    const mustServeFrom = step.toleratedMs === undefined ? undefined : from + step.toleratedMs
    this.faultWindows.push({ region: step.region, ways: [], from, until, isStop, mustServeFrom })
  }

  /** True while calls go to healthy processes only. */
  get isBadDay(): boolean {
    return this.faultWindows.some(({ mustServeFrom, until }) => mustServeFrom && this.#world.time.now < until)
  }

  /** Returns false if the fault has nothing to affect. */
  #apply(step: ProcessFaultStep, site: Site, process: RegionProcess): boolean {
    const { fault, ms, reset } = step
    const location = site.locations[step.location ?? 0]!
    const otherProcesses = site.processes.filter((otherProcess) => otherProcess !== process)
    switch (fault) {
      case 'process-kill':
      case 'process-close':
        if (!process.running) return false
        if (fault === 'process-kill') process.kill()
        else process.stop()
        this.#repairs.scheduleRestart(process, ms)
        return true
      case 'process-drain':
        return this.#drain(step, process)
      case 'process-pause':
        if (!process.pause()) return false
        this.#repairs.scheduleRepair(ms, () => process.resume())
        return true
      case 'region-backup':
        // A backup disturbs nothing, so it is not recorded as a fault.
        site.backUp()
        return false
      case 'region-restore':
      case 'region-power':
      case 'region-kill':
        if (fault === 'region-kill') for (const regionProcess of site.processes) regionProcess.kill()
        else if (!(fault === 'region-power' ? site.losePower() : site.restore())) return false
        for (const regionProcess of site.processes) this.#repairs.scheduleRestart(regionProcess, ms)
        return true
      case 'process-apart':
        this.#wireFaults.cut(waysBetween([process.name], namesOf(otherProcesses)), reset, ms)
        return true
      case 'regions-apart':
        for (const otherSite of this.#sites.values())
          if (otherSite !== site)
            this.#wireFaults.cut(waysBetween(namesOf(site.processes), namesOf(otherSite.processes)), reset, ms)
        return true
      case 'successors-apart':
        for (const otherSite of this.#sites.values())
          if (otherSite !== site)
            this.#wireFaults.cut(waysBetween(namesOf(otherProcesses), namesOf(otherSite.processes)), reset, ms)
        return true
      case 'rekey':
        void site.adminCalls.rekey()
        return true
      case 'peer-change':
        return this.#toggleFor(ms, (isAdded) => site.adminCalls.changePeer(isAdded))
      case 'listeners-throw':
      case 'event-misspelt':
        site.adminCalls.addThrowingListeners(process, fault === 'event-misspelt' ? ['expire'] : EVENTS)
        return true
      case 'sink-down':
        return this.#toggleFor(ms, (isDown) => (site.isSinkDown = isDown))
      case 'storage-full':
        return !location.database && this.#toggleFor(ms, (isFull) => location.setFull(isFull))
      default:
        return this.#applyDatabaseFault(step, site, location, process)
    }
  }

  #drain({ ms, reset }: ProcessFaultStep, process: RegionProcess): boolean {
    const { running, opened } = process
    if (!running || !opened) return false
    running.deliver(() => opened.drain())
    this.#repairs.scheduleRepair(ms, () => {
      if (process.running !== running) return
      if (reset) process.kill()
      process.restart(() => {})
    })
    return true
  }

  /** Turns a fault on, and turns it off again after `ms`. */
  #toggleFor(ms: number, setFault: (isOn: boolean) => void): true {
    setFault(true)
    this.#repairs.scheduleRepair(ms, () => setFault(false))
    return true
  }

  #applyDatabaseFault(
    { fault, ms, reset, region }: ProcessFaultStep,
    site: Site,
    { database }: Location,
    process: RegionProcess,
  ): boolean {
    if (database === undefined) return false
    switch (fault) {
      case 'process-cut':
        if (reset) database.reset(process.name)
        this.#wireFaults.cut(waysBetween([process.name], [database.name]), false, ms)
        return true
      case 'storage-slow':
        return this.#toggleFor(ms, (isSlow) => (database.slowness = isSlow ? SLOWDOWN_FACTOR : 1))
      case 'storage-late': {
        const delayMs = LATE_LEASE_SHARE * this.#world.plan.processes!.leaseMs * (reset ? 1 : 0.6)
        return this.#toggleFor(ms, (isLate) => (database.answerDelayMs = isLate ? delayMs : 0))
      }
      case 'process-unreachable':
        for (const { name } of site.processes) this.#world.network.reset(name, process.name)
        return this.#toggleFor(ms, (isOn) => (process.isUnreachable = isOn))
      case 'newcomer-unreachable':
      case 'keys-hang': {
        const flag = fault === 'keys-hang' ? 'hasHangingKeys' : 'isUnreachable'
        process.restart(() => this.#toggleFor(ms, (isOn) => (process[flag] = isOn)))
        return true
      }
      case 'storage-hang':
        database.hang(ms)
        return true
      case 'storage-reset':
        database.reset()
        return true
      case 'storage-failover':
        this.#world.recordLoss(region, database.failOver(ms), 'failover')
        return true
      default:
        throw new Error(`${fault} is no fault of a database`)
    }
  }

  /** Repairs everything and stops further faults. */
  healAll(): void {
    this.#repairs.repairAll()
    const startAll = () => {
      for (const { processes } of this.#sites.values()) for (const process of processes) process.start()
    }
    for (const { locations } of this.#sites.values()) for (const { database } of locations) database?.heal()
    startAll()
    // A process that is still closing can only be started after it has ended.
    this.#world.time.schedule(10_000, startAll)
  }
}

const namesOf = (processes: readonly RegionProcess[]): string[] => processes.map(({ name }) => name)
