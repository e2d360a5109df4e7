/** A region of several processes that starts while its peer is down. */
import { afterEach, describe, expect, it } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { VirtualProcesses } from '#support/simulation/virtual-processes.js'

let world: VirtualProcesses
afterEach(() => world.close())

/** Two processes of a region whose only peer is down, so that it lags for five seconds. */
const openTwo = async (shards: number) => {
  const peers: { us?: null } = {}
  world = new VirtualProcesses('behind', { shards, secret: SECRET, peers })
  // An empty region would wait for its peer without a limit.
  const { region } = await world.open('earlier')
  for (let count = 0; count < 8; count++) await region.create({})
  await region.close()
  peers.us = null
  return [await world.open('first'), await world.open('second')] as const
}

describe('[CATCH-4] a region of several processes that has just started', () => {
  it('every process says that the region lags, until the wait for its peer has ended', async () => {
    const [{ region: owner }, { region }] = await openTwo(1)
    const look = async () => [await owner.isCaughtUp(), await region.isCaughtUp()]
    expect(await look()).toEqual([false, false])
    await world.after(5_000)
    expect(await look()).toEqual([true, true])
  })

  it('[CATCH-22] a process that closes during the wait for a link does not make calls wait twice', async () => {
    const [first, { region }] = await openTwo(1)
    const from = world.time.now
    const { id } = await first.region.create({})
    const waiting = region.get(id)
    await world.after(500)
    const closing = first.region.close()
    await world.after(100)
    await Promise.all([waiting, region.touch(id)])
    expect(world.time.now - from).toBeLessThan(2_100)
    await closing
  })

  it('a region stays caught up during a takeover, and does not wait again for a peer that is down', async () => {
    const [first, { region }] = await openTwo(2)
    await world.after(10_000)
    expect([region.replicas.size, await region.isCaughtUp()]).toEqual([1, true])
    const { id } = await first.region.create({})
    await first.region.close()
    const from = world.time.now
    expect([(await region.get(id))?.id, await region.isCaughtUp()]).toEqual([id, true])
    expect(world.time.now - from).toBeLessThan(1_500)
  })
})
