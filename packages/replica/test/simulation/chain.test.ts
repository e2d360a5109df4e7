/** Tests quorum writes when two regions are connected only through a third. */
import { RegionWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

const REGIONS = ['ap', 'eu', 'us']

const HEARTBEAT_MS = 1_000

const PLAN = calmPlan(REGIONS, { links: { heartbeat: HEARTBEAT_MS, timeout: 3_000 } }, { latencyMs: 1 })

describe('relayed acknowledgements', () => {
  // The middle region must relay the far region's progress at once, whether it learned of it from an acknowledgement or
  // from a heartbeat.
  it('a region that is reached only through another one counts promptly toward a write quorum', async () => {
    const world = new RegionWorld(PLAN)
    const { network, time } = world
    network.block('ap', 'us')
    network.block('us', 'ap')
    for (const region of world.regions.values()) region.start()
    await time.advance(2_000)
    const us = world.regions.get('us')!.replica!
    const took: number[] = []
    // Steps that do not divide the heartbeat reach every point between two heartbeats.
    for (let count = 0; count < 150; count++) {
      const before = time.now
      await world.runUntilDone(us.create({ count }, { write: 'all', timeout: 3 * HEARTBEAT_MS }))
      took.push(time.now - before)
      await time.advance(7)
    }
    // Four trips over a link, and the short delay in which unrequested messages are collected.
    expect(Math.max(...took)).toBeLessThan(60)
  })
})
