/**
 * The simulated operator, who moves or splits a region as docs/operations/databases.md prescribes:
 * 1. Restart the region's processes one by one with new options. This is a *rollout*.
 * 2. Wait until every process reports that the move is done.
 * 3. Release the old location, if the region is keeping it in case of a failover.
 */
import { isSojournError } from '@sojourn/core/internal'
import { hostRegion, type Region, releaseOldLocation } from '@sojourn/region'
import type { SimulatedProcess } from '../machine/host.js'
import type { RegionProcess } from '../processes/region-process.js'
import type { Site } from '../processes/site.js'
import type { World } from '../world/world.js'
import type { ProcessStart } from './history.js'
import type { LocationWatcher } from './location-watcher.js'
import { Mishaps } from './mishaps.js'
import type { LocationPlan, Rollout } from './plan.js'

const RELEASE_POLL_MS = 250
/** A rollout continues after this time if a process does not stop or start, in milliseconds. */
const RESTART_TIMEOUT_MS = 5_000

export class Operator {
  readonly starts: ProcessStart[] = []
  readonly mishaps: Mishaps
  readonly #site: Site
  readonly #world: World
  readonly #watcher: LocationWatcher
  /** The rollout that supplied each process's options. */
  readonly #rolloutByProcess = new Map<RegionProcess, Pick<Rollout, 'placement' | 'kind'>>()
  #currentRollout: Pick<Rollout, 'placement' | 'kind'>
  #isOver = false

  constructor(site: Site, world: World, watcher: LocationWatcher) {
    this.#site = site
    this.#world = world
    this.#watcher = watcher
    this.mishaps = new Mishaps(site, world, watcher, (process, rollout) => this.#restart(process, rollout))
    this.#currentRollout = { kind: 'forward', placement: { shards: world.plan.processes!.shards, location: 0 } }
    for (const process of site.processes) {
      this.#rolloutByProcess.set(process, this.#currentRollout)
      process.opener = (options, host) => this.#open(process, options, host)
    }
  }

  /** Opens a process's region with the options of its last rollout, and records the result. */
  async #open(process: RegionProcess, ...[options, host]: Parameters<typeof hostRegion>) {
    const assignedRollout = this.#rolloutByProcess.get(process)!
    const { shards, keepsShards, location, movedFrom } = assignedRollout.placement
    const { locations } = this.#site
    const running = process.running!
    const engineOf = (locationIndex: number) => this.#watcher.engineFor(process, locationIndex)
    const recordStart = (error: ProcessStart['error']) => {
      // A command adopts the number of shards that it finds, so it may open despite stale options.
      const mayOpen =
        host.isCommand &&
        assignedRollout.kind === 'stale' &&
        locations[location]!.containsStore(this.#site.usedStores.at(-1)!)
      const kind =
        mayOpen || (assignedRollout.kind === 'forward' && assignedRollout !== this.#currentRollout)
          ? 'outdated'
          : assignedRollout.kind
      if (!running.isAlive()) return
      this.starts.push({ process: process.name, at: this.#world.time.now, kind, error })
      if (error) this.mishaps.recordError(error)
    }
    const placedOptions = {
      ...options,
      shards: keepsShards ? undefined : shards,
      location: locations[location]!.name,
      movedFrom: movedFrom === undefined ? undefined : locations[movedFrom]!.name,
      ports: {
        ...options.ports,
        shared: engineOf(location),
        ...(movedFrom !== undefined && { movedFrom: engineOf(movedFrom) }),
      },
    }
    try {
      const region = await hostRegion(placedOptions, {
        ...host,
        reportsMoves: true,
        shardHost: this.#watcher.shardHost,
      })
      recordStart(undefined)
      void this.#releaseOldLocationWhenKept(region, running)
      region.on('fault', (fault) => running.isAlive() && this.mishaps.recordError(fault))
      return region.on('move', ({ state, reasons }) => process.report(`move: ${state} ${reasons.join('; ')}`))
    } catch (error) {
      recordStart(isSojournError(error) ? error : { code: 'crash', message: String((error as Error).stack) })
      throw error
    }
  }

  /** Releases the old location as soon as a process reports that it is being kept, unless a standby lags. */
  async #releaseOldLocationWhenKept(region: Region, running: SimulatedProcess): Promise<void> {
    for (; running.isAlive(); await this.#world.time.sleep(RELEASE_POLL_MS))
      if (region.move?.keptUntil && !this.mishaps.isStandbyLagging)
        await releaseOldLocation(region.storage).catch(() => {})
  }

  /** Performs the rollouts in order, and waits for each move to complete. */
  async run(rollouts: readonly Rollout[]): Promise<void> {
    const { time, trace } = this.#world
    for (const rollout of rollouts) {
      const { at, kind, placement, mishap } = rollout
      await time.sleep(at - time.now)
      trace.report(this.#site.name, `=== rollout ${kind}: ${JSON.stringify(placement)}`)
      this.#currentRollout = rollout
      await (mishap
        ? this.mishaps.runWithMishap(rollout, (nextRollout) => this.#restartAll(nextRollout))
        : this.#restartAll(rollout))
      if (kind === 'forward') await time.until(() => this.#describeUnfinishedMove() === undefined)
    }
    this.#isOver = true
  }

  async #restartAll(rollout: Rollout): Promise<void> {
    for (const processNumber of rollout.processes) {
      await this.#world.time.sleep(rollout.pauseMs)
      await this.#restart(this.#site.processes[processNumber]!, rollout)
    }
  }

  async #restart(process: RegionProcess, rollout: Rollout): Promise<void> {
    const { time, faults } = this.#world
    const from = time.now
    this.#rolloutByProcess.set(process, rollout)
    process.report('*** restart with other options')
    const { running } = process
    if (process.state !== 'closing') process.stop()
    await time.until(() => !running?.isAlive(), RESTART_TIMEOUT_MS)
    if (running?.isAlive()) process.kill()
    await time.sleep(rollout.pauseMs)
    const earlierStartCount = this.starts.length
    process.start()
    await time.until(
      () => this.starts.slice(earlierStartCount).some((start) => start.process === process.name),
      RESTART_TIMEOUT_MS,
    )
    faults.faultWindows.push({ region: this.#site.name, ways: [], from, until: time.now })
  }

  /** Describes what the operator is still waiting for; undefined once all rollouts are complete. */
  get pendingWork(): string | undefined {
    return (
      this.#describeUnfinishedMove() ?? (this.#isOver ? undefined : `the rollouts of ${this.#site.name} are not over`)
    )
  }

  #describeUnfinishedMove(): string | undefined {
    const { placement } = this.#currentRollout
    return this.#site.processes.map((process) => this.#describeUnfinishedMoveAt(process, placement)).find(Boolean)
  }

  #describeUnfinishedMoveAt({ name, opened }: RegionProcess, { shards, location }: LocationPlan): string | undefined {
    if (opened === undefined) return `${name} is not open`
    const { move, roster } = opened
    const { location: currentLocation } = opened.membership.located
    if (move && move.state !== 'done') return `the move at ${name} is ${move.state}: ${move.reasons.join('; ')}`
    const hasArrived =
      roster.owners.length === shards &&
      this.#site.locations[location]!.containsStore(String(currentLocation.pathOrUrl))
    return hasArrived ? undefined : `${name} has ${roster.owners.length} shards in ${currentLocation.pathOrUrl}`
  }
}
