/** A process that has begun to stop. */
import { describe, expect, it } from 'vitest'
import { SHARDS, startSharedRegion } from '#support/simulation/shared-region.js'

describe.each(['directory', 'db'])('a process that drains, in a %s', (location) => {
  it('is unhealthy, gives its shards away for good, and serves on, so that its kill delays nobody', async () => {
    const { world, first, addSecond, write } = await startSharedRegion({ location })
    const second = await addSecond()
    const errors = [write(first.region), write(second.region)]
    first.region.drain()
    expect(first.region.health()).toEqual({ isHealthy: false, reason: 'the process is stopping' })
    await world.until(() => second.region.replicas.size === SHARDS, 1_000)
    const replicas = new Set(second.region.replicas.values())
    for (let step = 0; step < 8; step++, await world.after(1_000)) errors.push(write(first.region))
    expect((await Promise.all(errors)).flat()).toEqual([])
    expect([...second.region.replicas.values()].filter((replica) => replicas.has(replica))).toHaveLength(SHARDS)
    world.kill(first.host)
    const from = world.time.now
    expect(await write(second.region)).toEqual([])
    expect(world.time.now - from).toBeLessThan(600)
  })

  it('keeps its shards while it is alone, and gives them to a later process, even one with other options', async () => {
    const { world, open, first, write } = await startSharedRegion({ location })
    const replicas = new Set(first.region.replicas.values())
    first.region.drain()
    await world.after(5_000)
    expect([...first.region.replicas.values()].filter((replica) => replicas.has(replica))).toHaveLength(SHARDS)
    const next = await open('eu-2', { session: { maxLifetime: '2h' } })
    await world.until(() => next.region.replicas.size === SHARDS, 8_000)
    expect([await write(first.region), first.faults]).toEqual([[], []])
  })

  it('takes the shards back if the next owner leaves', async () => {
    const { world, first, addSecond, write } = await startSharedRegion({ location })
    const second = await addSecond()
    first.region.drain()
    await world.until(() => second.region.replicas.size === SHARDS)
    await world.stop(second)
    expect(await write(first.region)).toEqual([])
  })

  it('keeps serving if all processes drain together', async () => {
    const { world, first, addSecond, write } = await startSharedRegion({ location })
    const processes = [first, await addSecond()]
    for (const { region } of processes) region.drain()
    for (let step = 0; step < 10; step++, await world.after(200)) {
      const from = world.time.now
      expect(await write(processes[step % 2]!.region)).toEqual([])
      expect(world.time.now - from).toBeLessThan(1_000)
    }
  })
})

it('a process that drains gives no shard to one that is blocked', async () => {
  const { world, open, first, write } = await startSharedRegion({ location: 'directory', shards: 1 })
  const blocked = await open('eu-2')
  blocked.host.pause()
  first.region.drain()
  for (let step = 0; step < 20; step++, await world.after(200)) expect(first.region.replicas.size).toBe(1)
  expect(await write(first.region)).toEqual([])
})
