/** Regions link on machines that are so short of CPU that each turn of an event loop takes seconds. */
import { expect, it, onTestFinished } from 'vitest'
import { SECRET } from '#support/regions/regions.js'
import { MovingWorld } from '#support/simulation/moving-world.js'

it.each([
  ['both regions are', ['eu-1', 'us-1'], 1_500],
  ['the region that is dialed is', ['us-1'], 3_000],
  ['the region that dials is', ['eu-1'], 3_000],
])('a logout crosses a new link, although %s short of CPU', async (_, starvedNames, turnMs) => {
  const world = new MovingWorld('starved links')
  onTestFinished(() => world.close())
  world.distanceMs = 20
  const eu = await world.open('eu-1', { location: 'eu', shards: 1, secret: SECRET, peers: { us: 'ws://us:7100' } })
  const us = await world.open('us-1', { location: 'us', shards: 1, secret: SECRET, peers: { eu: null } })
  await world.until(() => eu.region.health().isHealthy && us.region.health().isHealthy)
  const { id } = await eu.region.create({}, { write: 'all' })
  eu.region.isolate()
  await eu.region.end(id)
  await world.after(100)

  const failures = () => eu.region.replicas.get(0)!.status().links.us!.failures
  const failuresBefore = failures()
  eu.region.rejoin()
  const starved = [eu, us].filter(({ name }) => starvedNames.includes(name))
  for (let turn = 0; turn < 20; turn++) {
    for (const { host } of starved) host.pause()
    await world.after(turnMs)
    for (const { host } of starved) host.resume()
    await world.after(10)
  }
  expect(us.region.replicas.get(0)!.status()).toMatchObject({ sessions: 0, tombstones: 1 })
  expect(failures()).toEqual(failuresBefore)
})

it('a dialer gives a peer more time after each timeout, until they link', async () => {
  const world = new MovingWorld('slow handshakes')
  onTestFinished(() => world.close())
  // A connection then takes 7 seconds, as at a peer with a long queue of handshakes.
  world.distanceMs = 3_500
  await world.open('us-1', { location: 'us', shards: 1, secret: SECRET, peers: { eu: null } })
  const eu = await world.open('eu-1', { location: 'eu', shards: 1, secret: SECRET, peers: { us: 'ws://us:7100' } })
  const link = () => eu.region.replicas.get(0)!.status().links.us!
  await world.until(() => link().state !== 'down', 40_000)
  expect(link().failures).toEqual({ timeout: 1 })
})
