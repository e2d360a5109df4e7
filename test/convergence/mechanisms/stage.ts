/** The regions of a scenario in virtual time, with a filter on their links. */
import assert from 'node:assert/strict'
import { isSojournError } from '@sojourn/core/internal'
import { allPairs, type Regions, type RegionsOptions, unsettled } from '#support/regions/regions.js'
import { type Machines, withRegions } from '#support/simulation/virtual-regions.js'
import type { Name } from '../histories.js'
import { reached } from '../situations.js'
import { Acknowledgements } from './acknowledgements.js'
import { LinkFilter, type Traffic } from './link-filter.js'
import type { Scenario, Step } from './scenarios.js'
import { ShopSession } from './shop-session.js'

/** Each link has a different delay, so that a delta can arrive before the one that it builds on. */
const LATENCIES_MS = [2, 1, 20]

export class Stage {
  readonly sessions: ShopSession[] = []
  readonly regions: Regions<Name>
  readonly machines: Machines<Name>
  readonly filter: LinkFilter
  readonly #scenario: Scenario
  readonly #acknowledgements = new Acknowledgements()
  #hasThirdLink = true

  constructor(scenario: Scenario, regions: Regions<Name>, machines: Machines<Name>, filter: LinkFilter) {
    this.#scenario = scenario
    this.regions = regions
    this.machines = machines
    this.filter = filter
    filter.listeners.push(() => {
      // Without deltas, the regions acknowledge emptied messages.
      if (filter.allowed.includes('deltas'))
        for (const region of regions.all) void this.#acknowledgements.review(region)
    })
  }

  /** Cuts all links, and plays the steps of the partition. From now on, the links carry only this traffic. */
  async partition(...allowed: Traffic[]): Promise<void> {
    await this.regions.cutAll()
    this.filter.allowed = allowed
    // Otherwise, a crash could forget acknowledgements, and so ask for commits that no journal has kept.
    await this.checkpoint()
    await this.#play(this.#scenario.partitioned)
  }

  /** Plays half of the remaining steps while the links return, and half after that. Then waits for all acknowledgements. */
  async heal(): Promise<void> {
    const { names, healing, thirdLink } = this.#scenario
    const half = Math.floor(healing.length / 2)
    this.#hasThirdLink = thirdLink !== 'stays down'
    for (const link of allPairs(names)) if (this.#isLinked(...link)) this.regions.heal(...link)
    await this.#play(healing.slice(0, half))
    await this.settle()
    if (thirdLink === 'fails again' && names.includes('ap')) await this.#loseThirdLink(healing.slice(half))
    else await this.#play(healing.slice(half))
    await this.settle()
  }

  /** Both links of ap hang during these steps. Then us sends its backlog without eu's writes, which never arrive directly. */
  async #loseThirdLink(steps: readonly Step[]): Promise<void> {
    const { regions, machines } = this
    for (const name of ['eu', 'us'] as const) regions.stall(name, 'ap')
    await this.#play(steps)
    regions.flow('us', 'ap')
    await machines.time.sleep(100)
    await regions.cut('eu', 'ap')
    this.#hasThirdLink = false
  }

  async settle(): Promise<void> {
    const obstacle = () => unsettled(this.regions.all, this.#isLinked)
    await this.regions.until(
      () => !obstacle(),
      () => `the regions to settle: ${obstacle()}`,
    )
  }

  async checkpoint(): Promise<void> {
    await Promise.all(this.regions.all.map(({ runtime }) => runtime.store.parts.checkpoint.runNow()))
  }

  /** Checks that the regions have the same sessions, with every write, and have reported no fault. */
  async check(): Promise<void> {
    const { eu, all, faults } = this.regions
    for (const session of this.sessions) {
      const [first, ...others] = await Promise.all(all.map((region) => session.storedIn(region)))
      for (const other of others) assert.deepEqual(other, first)
      await session.checkIn(eu, this.#scenario.merges)
    }
    this.#acknowledgements.check()
    assert.deepEqual(faults, [])
  }

  readonly #isLinked = (a: string, b: string): boolean => this.#hasThirdLink || a === 'us' || b === 'us'

  async #play(steps: readonly Step[]): Promise<void> {
    const { regions, machines } = this
    for (const step of steps) {
      const { action, at } = step
      if (action === 'create') this.sessions.push(await ShopSession.create(regions[at]))
      else if (action === 'reset a link') machines.network.reset(at, regions.names.at(regions.names.indexOf(at) - 1)!)
      else if (action === 'checkpoint') await regions[at].runtime.store.parts.checkpoint.runNow()
      else if (action === 'restart') await regions.reopen(at)
      else if (action === 'crash' || action === 'power cut') await this.#crash(step)
      else await this.#write(step)
      await machines.time.sleep(step.ms)
    }
  }

  async #write(step: Step): Promise<void> {
    const region = this.regions[step.at]
    const live = this.sessions.filter(({ handle }) => region.runtime.store.index.get(handle)?.isEnded === false)
    const session = live[step.session % live.length]
    if (!session) return
    await session.write(region, step).catch(async (error) => {
      // A peer's logout may arrive during the call.
      if (!isSojournError(error, 'SESSION_NOT_FOUND') || (await session.storedIn(region)).state !== 'ended') throw error
    })
    await this.#acknowledgements.add(region, session.handle)
  }

  async #crash({ action, at, ms }: Step): Promise<void> {
    const { store } = this.regions[at].runtime
    void store.parts.checkpoint.runNow()
    await this.machines.time.sleep(ms)
    if (store.parts.checkpoint.running) reached('a crash during a checkpoint')
    this.machines.kill(at, { hasPower: action === 'crash' })
    // A dead process never finishes closing.
    void this.regions.shut(at)
    await this.regions.reopen(at)
  }
}

/** Runs a test on regions that are in sync, and have each created two sessions. */
export const withStage = (
  scenario: Scenario,
  { limits, ...given }: RegionsOptions<Name>,
  test: (stage: Stage) => Promise<void>,
): Promise<void> => {
  const { names, seed, merges, readMs, targetFrameBytes, maxPendingFrames } = scenario
  const filter = new LinkFilter()
  const caches = readMs > 0 && { maxCacheEntries: 1, maxRowCacheBytes: 1 }
  const options = {
    seed,
    wrapTransport: filter.wrap.bind(filter),
    session: { touchGranularity: 0, merge: merges ? ['/cart'] : [] },
    links: { heartbeat: 1_000, digestInterval: 1_000 },
    limits: { targetFrameBytes, maxPendingFrames, checkpointRows: 1, ...caches, ...limits },
    ...given,
  }
  return withRegions(names, options, async (regions, machines) => {
    const { disks, network } = machines
    const stage = new Stage(scenario, regions, machines, filter)
    for (const name of [...names, ...names]) stage.sessions.push(await ShopSession.create(regions[name]))
    await regions.settled()
    for (const { speed } of disks.values()) Object.assign(speed, { writeMs: 1, syncMs: 1, readMs })
    for (const [index, from] of names.entries())
      for (const [offset, to] of names.entries())
        network.setWire(from, to, { ...network.wire(from, to), latencyMs: LATENCIES_MS[(index + offset) % 3]! })
    await test(stage)
  })
}
