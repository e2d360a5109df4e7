/** Tests what two regions report about each other when they are linked only through a third. */
import { RegionWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

/** Starts `us` and `sa` as spokes of `eu`. */
const startSpokes = async () => {
  const world = new RegionWorld(calmPlan(['eu', 'sa', 'us'], {}))
  const { network, time } = world
  const set = (change: 'block' | 'unblock', a: string, b: string) => {
    network[change](a, b)
    network[change](b, a)
  }
  const us = () => world.regions.get('us')!.replica!
  const write = () => world.runUntilDone(us().create({ text: 'x'.repeat(1_000) }))
  set('block', 'us', 'sa')
  for (const region of world.regions.values()) region.start()
  await time.advance(6_000)
  return { world, time, set, us, write }
}

const RELAYED = { state: 'relayed', via: 'eu', unacked: 0, unackedBytes: 0, lag: 0 }

describe('a peer that is linked through a third region', () => {
  it('a peer is relayed before anybody has written, and until it gets its own link', async () => {
    const { time, set, us } = await startSpokes()
    expect(us().status().links.sa).toMatchObject(RELAYED)
    expect(['sa', 'eu'].map((peer) => us().runtime.links.relayOf(peer))).toEqual(['eu', undefined])
    set('unblock', 'us', 'sa')
    await time.advance(20_000)
    expect(us().status().links.sa!.state).toBe('live')
    expect(us().status().links.sa!.via).toBeUndefined()
  })

  it.each(['sa', 'us'])('the journal is kept for a relayed peer only while eu has no link to %s', async (spoke) => {
    const { time, set, us, write } = await startSpokes()
    await write()
    await time.advance(3_000)
    expect(us().status()).toMatchObject({ links: { sa: RELAYED }, store: { backlogBytes: 0 } })

    set('block', 'eu', spoke)
    await time.advance(7_000)
    expect(us().status().links.sa!.state).toBe('down')
    await write()
    await time.advance(3_000)
    expect(us().status().links.sa!.lag).toBeGreaterThanOrEqual(3_000)
    expect(us().status().store.backlogBytes).toBeGreaterThan(1_000)

    set('unblock', 'eu', spoke)
    await time.advance(20_000)
    expect(us().status()).toMatchObject({ links: { sa: RELAYED }, store: { backlogBytes: 0 } })
  })

  it.each(['eu', 'sa', 'us'])('a peer is relayed again after a restart of %s, with or without writes', async (name) => {
    const { world, time, us, write } = await startSpokes()
    const region = world.regions.get(name)!
    await write()
    region.stop()
    await time.advance(3_000)
    region.start()
    await time.advance(10_000)
    expect(us().status()).toMatchObject({ links: { sa: RELAYED }, store: { backlogBytes: 0 } })
    await write()
    await time.advance(3_000)
    expect(us().status()).toMatchObject({ links: { sa: RELAYED }, store: { backlogBytes: 0 } })
  })
})
