/**
 * The simulated operator, who moves or splits a region as docs/scaling.md prescribes. Each rollout restarts the
 * region's processes one by one with new options. The operator then waits until the move is done, and releases the old
 * location.
 */
import { isSojournError } from '@sojourn/core/internal'
import { hostRegion, type Region, releaseOldLocation } from '@sojourn/region'
import type { RunningHost } from '../machine/host.js'
import type { RegionProcess } from '../processes/region-process.js'
import type { Site } from '../processes/site.js'
import type { World } from '../world/world.js'
import type { Start } from './history.js'
import type { LocationWatcher } from './location-watcher.js'
import { Mishaps } from './mishaps.js'
import type { LocationPlan, Rollout } from './plan.js'

const RELEASE_MS = 250
/** A rollout continues after this time if a process does not stop or start, in milliseconds. */
const RESTART_TIMEOUT_MS = 5_000

export class Operator {
  readonly starts: Start[] = []
  readonly mishaps: Mishaps
  readonly #site: Site
  readonly #world: World
  readonly #watcher: LocationWatcher
  /** The rollout that supplied each process's options. */
  readonly #rolloutOf = new Map<RegionProcess, Pick<Rollout, 'placement' | 'kind'>>()
  #current: Pick<Rollout, 'placement' | 'kind'>
  #isOver = false

  constructor(site: Site, world: World, watcher: LocationWatcher) {
    this.#site = site
    this.#world = world
    this.#watcher = watcher
    this.mishaps = new Mishaps(site, world, watcher, (process, rollout) => this.#restart(process, rollout))
    this.#current = { kind: 'forward', placement: { shards: world.plan.processes!.shards, location: 0 } }
    for (const process of site.processes) {
      this.#rolloutOf.set(process, this.#current)
      process.opener = (options, host) => this.#open(process, options, host)
    }
  }

  async #open(process: RegionProcess, ...[options, host]: Parameters<typeof hostRegion>) {
    const assigned = this.#rolloutOf.get(process)!
    const { shards, keepsShards, location, movedFrom } = assigned.placement
    const { locations } = this.#site
    const running = process.running!
    const engineOf = (number: number) => this.#watcher.engineFor(process, number)
    const recordStart = (error: Start['error']) => {
      // A command adopts the number of shards that it finds, so it may open despite stale options.
      const mayOpen =
        host.isCommand && assigned.kind === 'stale' && locations[location]!.has(this.#site.usedPlaces.at(-1)!)
      const kind = mayOpen || (assigned.kind === 'forward' && assigned !== this.#current) ? 'outdated' : assigned.kind
      if (!running.isAlive()) return
      this.starts.push({ process: process.name, at: this.#world.time.now, kind, error })
      if (error) this.mishaps.noteError(error)
    }
    const withLocation = {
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
      const region = await hostRegion(withLocation, { ...host, reportsMoves: true, shardHost: this.#watcher.shardHost })
      recordStart(undefined)
      void this.#release(region, running)
      region.on('fault', (fault) => running.isAlive() && this.mishaps.noteError(fault))
      return region.on('move', ({ state, reasons }) => process.report(`move: ${state} ${reasons.join('; ')}`))
    } catch (error) {
      recordStart(isSojournError(error) ? error : { code: 'crash', message: String((error as Error).stack) })
      throw error
    }
  }

  /** Releases the old location as soon as a process reports that it is being kept, unless a standby lags. */
  async #release(region: Region, running: RunningHost): Promise<void> {
    for (; running.isAlive(); await this.#world.time.pass(RELEASE_MS))
      if (region.move?.keptUntil && !this.mishaps.isLagging) await releaseOldLocation(region.storage).catch(() => {})
  }

  async run(rollouts: readonly Rollout[]): Promise<void> {
    const { time, trace } = this.#world
    for (const rollout of rollouts) {
      const { at, kind, placement, mishap } = rollout
      await time.pass(at - time.now)
      trace.report(this.#site.name, `=== rollout ${kind}: ${JSON.stringify(placement)}`)
      this.#current = rollout
      await (mishap ? this.mishaps.around(rollout, (each) => this.#roll(each)) : this.#roll(rollout))
      if (kind === 'forward') await time.until(() => this.#unfinished() === undefined)
    }
    this.#isOver = true
  }

  async #roll(rollout: Rollout): Promise<void> {
    for (const number of rollout.processes) {
      await this.#world.time.pass(rollout.pauseMs)
      await this.#restart(this.#site.processes[number]!, rollout)
    }
  }

  async #restart(process: RegionProcess, rollout: Rollout): Promise<void> {
    const { time, faults } = this.#world
    const from = time.now
    this.#rolloutOf.set(process, rollout)
    process.report('*** restart with other options')
    const { running } = process
    if (process.state !== 'closing') process.stop()
    await time.until(() => !running?.isAlive(), RESTART_TIMEOUT_MS)
    if (running?.isAlive()) process.kill()
    await time.pass(rollout.pauseMs)
    const before = this.starts.length
    process.start()
    await time.until(() => this.starts.slice(before).some((each) => each.process === process.name), RESTART_TIMEOUT_MS)
    faults.faultWindows.push({ region: this.#site.name, ways: [], from, until: time.now })
  }

  /** Describes what the operator is still waiting for; undefined once all rollouts are complete. */
  get waiting(): string | undefined {
    return this.#unfinished() ?? (this.#isOver ? undefined : `the rollouts of ${this.#site.name} are not over`)
  }

  #unfinished(): string | undefined {
    const { placement } = this.#current
    return this.#site.processes.map((process) => this.#unfinishedAt(process, placement)).find(Boolean)
  }

  #unfinishedAt({ name, opened }: RegionProcess, { shards, location }: LocationPlan): string | undefined {
    if (opened === undefined) return `${name} is not open`
    const { move, roster } = opened
    const { place } = opened.membership.where
    if (move && move.state !== 'done') return `the move at ${name} is ${move.state}: ${move.reasons.join('; ')}`
    const isThere = roster.owners.length === shards && this.#site.locations[location]!.has(String(place.location))
    return isThere ? undefined : `${name} has ${roster.owners.length} shards in ${place.location}`
  }
}
