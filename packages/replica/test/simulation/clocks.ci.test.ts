/**
 * Tests clocks that are wrong for a minute or from the start. No session may be lost, and the regions must converge
 * within seconds of the correction.
 */
import type { Fault, Replica } from '@sojourn/replica'
import { type Plan, RegionWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

const HOUR = 3_600_000
const SESSIONS = 100

const planOf = (regions: readonly string[]): Plan => ({
  ...calmPlan(regions, { session: { idleTimeout: '30m', maxLifetime: '12h' } }, { latencyMs: 20, jitterMs: 5 }),
  wildClocks: true,
})

class Scenario {
  readonly world: RegionWorld
  readonly regions: readonly string[]
  ids: string[] = []
  readonly faults: Fault[] = []

  constructor(regions: readonly string[]) {
    this.regions = regions
    this.world = new RegionWorld(planOf(regions))
    for (const region of this.world.regions.values()) region.start()
  }

  at(region: string): Replica {
    return this.world.regions.get(region)!.replica!
  }

  step(region: string, byMs: number): void {
    this.world.regions.get(region)!.machine.clock.step(byMs)
  }

  pass(ms: number): Promise<void> {
    return this.world.time.advance(ms)
  }

  async begin(): Promise<void> {
    await this.pass(3_000)
    for (let n = 0; n < SESSIONS; n++) {
      const at = this.at(this.regions[n % this.regions.length]!)
      this.ids.push((await this.world.runUntilDone(at.create({ n }))).id)
    }
    await this.pass(5_000)
    for (const region of this.regions) this.at(region).on('fault', (fault) => this.faults.push(fault))
  }

  /** Uses every session, each time in another region. */
  async use(round: number): Promise<void> {
    for (const [n, id] of this.ids.entries()) {
      const at = this.at(this.regions[(n + round) % this.regions.length]!)
      await this.world.runUntilDone(at.update(id, { [`turn${round}`]: true }))
    }
  }

  /** Returns the data of the sessions that a region can read. */
  async shown(region: string): Promise<unknown[]> {
    const found = await Promise.all(this.ids.map((id) => this.world.runUntilDone(this.at(region).get(id))))
    return found.flatMap((session) => (session ? [session.data] : []))
  }

  async expectConverged(): Promise<void> {
    const [first, ...others] = this.regions
    const shown = await this.shown(first!)
    expect(shown).toHaveLength(this.ids.length)
    for (const other of others) expect(await this.shown(other)).toEqual(shown)
    expect(this.world.describeDisagreement()).toBeUndefined()
  }
}

describe('[CLOCK-1] temporarily wrong clocks', () => {
  it.each([
    ['49 hours ahead', ['eu', 'us', 'ap'], 49 * HOUR],
    ['49 hours ahead, with two regions', ['eu', 'us'], 49 * HOUR],
    ['an hour ahead', ['eu', 'us', 'ap'], HOUR],
    ['an hour ahead, with two regions', ['eu', 'us'], HOUR],
    ['an hour behind', ['eu', 'us', 'ap'], -HOUR],
    ['forty years behind', ['eu', 'us', 'ap'], -40 * 365 * 24 * HOUR],
  ])(
    'regions lose no session and converge within seconds if one clock is wrong for a minute: %s',
    async (_, regions, byMs) => {
      const scenario = new Scenario(regions)
      await scenario.begin()
      scenario.step('eu', byMs)
      await scenario.use(1)
      await scenario.pass(40_000)
      // The region notices, uses the time of the others, and continues.
      expect(scenario.at('eu').status().clock.isTrusted).toBe(false)
      expect(Math.abs(scenario.at('eu').status().clock.offBy - byMs)).toBeLessThan(10_000)
      for (const other of regions.slice(1))
        expect(scenario.at(other).status().clock).toEqual({ isTrusted: true, offBy: 0 })
      expect(scenario.faults.map(({ code }) => code)).toEqual(['CLOCK_UNTRUSTED'])
      await scenario.use(2)
      expect(await scenario.shown('eu')).toHaveLength(SESSIONS)
      await scenario.pass(40_000)
      expect(scenario.at('eu').status()).toMatchObject({ sessions: SESSIONS, expired: 0 })
      expect(scenario.at('us').status().links.eu).toMatchObject({ state: 'down', lastError: { code: 'LINK_SKEW' } })

      scenario.step('eu', -byMs)
      await scenario.pass(10_000)
      await scenario.expectConverged()
      expect(scenario.at('eu').status().clock).toEqual({ isTrusted: true, offBy: 0 })
      for (const region of regions) expect(scenario.at(region).status().totals.refusedItems).toBe(0)
    },
  )

  it('regions lose no session if one clock is 49 hours ahead for a minute and its process restarts meanwhile', async () => {
    const scenario = new Scenario(['eu', 'us', 'ap'])
    await scenario.begin()
    scenario.step('eu', 49 * HOUR)
    const eu = scenario.world.regions.get('eu')!
    eu.kill(true)
    await scenario.pass(1_000)
    eu.start()
    await scenario.pass(10_000)
    expect(scenario.at('eu').status().clock.isTrusted).toBe(false)
    await scenario.use(1)
    await scenario.pass(70_000)
    expect(scenario.at('eu').status().sessions).toBe(SESSIONS)
    scenario.step('eu', -49 * HOUR)
    await scenario.pass(10_000)
    await scenario.expectConverged()
  })
})

describe('[CLOCK-2] deadlines from a wrong clock', () => {
  it('peers refuse the deadlines that an isolated region wrote with a wrong clock, until a later use replaces them', async () => {
    const scenario = new Scenario(['eu', 'us', 'ap'])
    await scenario.begin()
    const { network } = scenario.world
    const eu = scenario.world.regions.get('eu')!
    eu.kill(true)
    for (const other of ['us', 'ap']) {
      network.block('eu', other)
      network.block(other, 'eu')
    }
    scenario.step('eu', 49 * HOUR)
    eu.start()
    await scenario.pass(1_000)
    const { id } = await scenario.world.runUntilDone(scenario.at('eu').create({ far: 'ahead' }))
    await scenario.pass(20_000)
    scenario.step('eu', -49 * HOUR)
    eu.kill(true)
    network.unblockAll()
    await scenario.pass(1_000)
    eu.start()
    await scenario.pass(10_000)
    // The refused session delays no other session, and is reported.
    await scenario.use(1)
    await scenario.pass(3_000)
    await scenario.expectConverged()
    for (const other of ['us', 'ap']) {
      expect(scenario.at(other).status().totals.refusedItems).toBeGreaterThan(0)
      expect(await scenario.at(other).get(id, { read: 'local' })).toBeUndefined()
    }
    expect(scenario.faults.map(({ code }) => code)).toContain('ITEM_REFUSED')

    await scenario.world.runUntilDone(scenario.at('eu').touch(id))
    await scenario.pass(3_000)
    scenario.ids.push(id)
    await scenario.expectConverged()
  })
})
