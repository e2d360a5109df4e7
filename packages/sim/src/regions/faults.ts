/**
 * Injects and repairs the faults of a simulated run whose regions have one process each. This file handles crashes,
 * restarts, restores and membership changes, and delegates network, clock and disk faults. It records the duration of
 * every fault, so that checkers can tell when a failed call is excusable.
 */
import type { FaultWindow } from '../world/history.js'
import { type FaultKind, type FaultStep, LINK_FAULTS } from '../world/plan.js'
import type { World } from '../world/world.js'
import { isMachineFault, MachineFaults } from './machine-faults.js'
import { isNetworkFault, NetworkFaults } from './network-faults.js'
import type { SimulatedRegion } from './region.js'
import { Repairs } from './repairs.js'
import { WireFaults } from './wire-faults.js'

/** Faults between regions. */
const LINK_FAULT_KINDS: ReadonlySet<FaultKind> = new Set(LINK_FAULTS)

/** Faults whose effect lasts for an unknown time. They excuse failed calls for the rest of the run. */
const OPEN_ENDED_FAULTS: ReadonlySet<FaultKind> = new Set([
  'crash-in-call',
  'restore',
  'rollback',
  'rot',
  'old-row',
  'fence',
])
/** Faults that only stop the process for a while, so that its connections are closed. */
const STOP_FAULTS: ReadonlySet<FaultKind> = new Set(['kill', 'restart', 'reconfigure', 'wipe'])

export class RegionFaults {
  readonly #world: World
  readonly #regions: ReadonlyMap<string, SimulatedRegion>
  /** The regions that currently belong to the cluster. */
  readonly #members: Set<string>
  readonly #repairs: Repairs
  readonly #wireFaults: WireFaults
  readonly #networkFaults: NetworkFaults
  readonly #machineFaults: MachineFaults
  /** The number of injected faults of each kind. */
  readonly injected = new Map<FaultKind, number>()
  readonly faultWindows: FaultWindow[] = []

  constructor(world: World, regions: ReadonlyMap<string, SimulatedRegion>, members: Set<string>) {
    this.#world = world
    this.#regions = regions
    this.#members = members
    const { time, network, random, plan } = world
    this.#repairs = new Repairs(time)
    this.#wireFaults = new WireFaults(network, plan.wires, this.#repairs)
    this.#networkFaults = new NetworkFaults(this.#wireFaults, random.fork('faults'), this.#repairs)
    this.#machineFaults = new MachineFaults(world, this.#repairs)
  }

  get clocksStepped(): boolean {
    return this.#machineFaults.clocksStepped
  }

  inject(step: FaultStep): void {
    const region = this.#regions.get(step.region)
    if (!region || !this.#apply(step, region)) return
    this.injected.set(step.fault, (this.injected.get(step.fault) ?? 0) + 1)
    this.faultWindows.push(this.#windowOf(step))
    const { ways, ms, amount, reset } = step
    const details = [
      ways && `${ways.join(' ')}${reset ? ', reset' : ''}`,
      amount !== undefined && `(${Number(amount.toFixed(3))})`,
      ms > 0 && `for ${(ms / 1_000).toFixed(1)} s`,
    ]
    this.#world.trace.report(step.region, `*** ${[step.fault, ...details].filter(Boolean).join(' ')}`)
  }

  /** Returns the period, and the regions or network directions, in which a fault excuses failed calls. */
  #windowOf({ fault, region, ms, ways = [] }: FaultStep): FaultWindow {
    const { time, plan } = this.#world
    const from = time.now
    if (LINK_FAULT_KINDS.has(fault)) return { ways, from, until: from + ms }
    // Lost frames are not sent again, and membership changes reach regions one by one.
    if (fault === 'loss' || fault === 'duplication' || fault === 'membership')
      return { ways: Object.keys(plan.wires), from, until: Number.POSITIVE_INFINITY }
    return {
      region,
      ways: [],
      from,
      until: OPEN_ENDED_FAULTS.has(fault) ? Number.POSITIVE_INFINITY : from + ms,
      isStop: STOP_FAULTS.has(fault),
    }
  }

  /** Repairs everything and stops further faults. */
  healAll(): void {
    this.#repairs.repairAll()
    this.#wireFaults.heal()
    for (const region of this.#regions.values()) {
      this.#machineFaults.heal(region)
      region.running?.cancelCrash()
      region.resume()
    }
    // Starts regions that are down, and closing ones after they have ended.
    for (const name of this.#members) {
      const region = this.#regions.get(name)!
      region.start()
      this.#repairs.scheduleRestart(region, 2_500)
    }
  }

  /** Keeps clocks close to true time, as NTP would. Called at regular intervals. */
  disciplineClocks(): void {
    for (const region of this.#regions.values()) this.#machineFaults.limitClockError(region)
  }

  /** Returns false if the fault has nothing to affect. */
  #apply(step: FaultStep, region: SimulatedRegion): boolean {
    const { fault, ms, amount = 0 } = step
    if (isNetworkFault(fault)) {
      this.#networkFaults.apply(fault, step)
      return true
    }
    if (isMachineFault(fault)) return this.#machineFaults.apply(fault, step, region)
    const { disk } = region.machine
    switch (fault) {
      case 'kill':
        if (!region.running) return false
        this.#killAndRestart(region, true, ms)
        return true
      case 'crash-in-call':
        if (!region.running) return false
        region.running.crashAfterCalls(amount, () => {
          this.#world.trace.report(region.name, '*** dies in a call')
          this.#killAndRestart(region, true, ms)
        })
        return true
      case 'power':
        this.#killAndRestart(region, false, ms)
        this.#world.recordLoss(region.name, disk.losePower(), 'power')
        return true
      case 'restart':
      case 'reconfigure':
        if (region.replica === undefined) return false
        if (fault === 'reconfigure') this.#reconfigure(region, amount)
        region.stop()
        this.#repairs.scheduleRestart(region, ms)
        return true
      case 'pause':
        if (!region.pause()) return false
        this.#repairs.scheduleRepair(ms, () => region.resume())
        return true
      case 'wipe':
        this.#killAndRestart(region, true, ms)
        this.#world.recordLoss(region.name, disk.wipe(), 'wipe')
        return true
      case 'restore':
        this.#restoreLater(region, ms, amount)
        return true
      case 'rollback':
        if (region.replica === undefined) return false
        region.stop()
        this.#rollBackLater(region, ms, amount)
        return true
      case 'membership':
        // The parity of the step's time serves as a coin toss, which needs no random number.
        return this.#removeTemporarily(region, ms, Math.floor(step.at) % 2 === 0)
      default:
        return fault satisfies never
    }
  }

  /** Takes a backup now. After `ms`, kills the region, restores the backup, and keeps the region down for `downMs`. */
  #restoreLater(region: SimulatedRegion, ms: number, downMs: number): void {
    const { disk } = region.machine
    disk.takeBackup()
    this.#repairs.scheduleUnlessHealed(ms, () => {
      this.#killAndRestart(region, true, downMs)
      this.#world.recordLoss(region.name, disk.restore(), 'restore')
      this.#world.trace.report(region.name, '*** the old copy is in place')
    })
  }

  /** Copies the disk of a region after a clean stop, restarts the region, and restores the copy later. */
  #rollBackLater(region: SimulatedRegion, ms: number, downMs: number): void {
    this.#repairs.scheduleUnlessHealed(50, () => {
      if (region.state === 'closing') return this.#rollBackLater(region, ms, downMs)
      this.#restoreLater(region, ms, downMs)
      region.start()
    })
  }

  #killAndRestart(region: SimulatedRegion, hasPower: boolean, ms: number): void {
    region.kill(hasPower)
    this.#repairs.scheduleRestart(region, ms)
  }

  /** Changes `fsync` and two limits for the region's next start. The random `amount` selects their values. */
  #reconfigure(region: SimulatedRegion, amount: number): void {
    const fsync = (['always', 'everysec', 'never'] as const)[amount % 3]!
    const limits = { ...region.options.limits, maxRecentCommits: 1 + (amount % 50), maxCacheEntries: 1 + (amount % 20) }
    region.options = { ...region.options, fsync, limits }
  }

  /**
   * Removes a region, and adds it again later with an empty disk.
   * @param isLiveChange true to change the peers of the other regions at run time, false to restart them
   */
  #removeTemporarily(region: SimulatedRegion, ms: number, isLiveChange: boolean): boolean {
    const members = this.#members
    if (members.size < 3 || !members.has(region.name)) return false
    members.delete(region.name)
    region.stop()
    this.#world.recordLoss(region.name, Number.NEGATIVE_INFINITY, 'membership')
    this.#notifyOthers(region, isLiveChange)
    this.#repairs.scheduleRepair(ms, () => {
      region.kill(true)
      region.machine.disk.wipe()
      members.add(region.name)
      this.#notifyOthers(region, isLiveChange)
      this.#world.trace.report(region.name, '*** is a member again')
      region.start()
    })
    return true
  }

  /** Gives the other regions the new members, one every 500 ms. */
  #notifyOthers(changedRegion: SimulatedRegion, isLiveChange: boolean): void {
    let delayMs = 0
    for (const region of this.#regions.values()) {
      if (region === changedRegion) continue
      delayMs += 500
      const notify = () => {
        // An opening region starts with the former members, and is notified once it runs.
        if (region.state === 'opening') return this.#repairs.scheduleRepair(200, notify)
        if (isLiveChange && region.replica && !region.running?.isPaused) {
          region.syncMembers()
          return
        }
        if (region.state === 'open') region.stop()
        this.#repairs.scheduleRestart(region, 300)
      }
      this.#repairs.scheduleRepair(delayMs, notify)
    }
  }
}
