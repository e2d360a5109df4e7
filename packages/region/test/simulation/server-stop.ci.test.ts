/** The wait of a stopping server for the process that takes its shards. */
import { expect, it } from 'vitest'
import { startSharedRegion } from '#support/simulation/shared-region.js'

const MAX_MS = 8_000

it('a server serves on until a new one is ready, and has taken its shards', async () => {
  const { open, first } = await startSharedRegion({ shards: 16 })
  const next = await open('eu-2')
  await first.region.handOver(MAX_MS)
  expect(first.region.replicas.size).toBe(0)
  // The last four may still be opening.
  expect(next.region.replicas.size).toBeGreaterThanOrEqual(12)
})

it('servers that stop together do not wait for each other, or for an app without shards', async () => {
  const { world, open, first, addSecond } = await startSharedRegion()
  const second = await addSecond()
  await open('eu-3', { processes: { runsShards: false } })
  const from = world.time.now
  await Promise.all([first, second].map(({ region }) => region.handOver(MAX_MS)))
  expect(world.time.now - from).toBeLessThan(500)
})

it('the wait for a server that cannot be called ends', async () => {
  const { world, first, addSecond, setWire } = await startSharedRegion()
  await addSecond()
  setWire('block', 'eu-1', 'eu-2')
  const from = world.time.now
  await first.region.handOver(MAX_MS)
  expect(world.time.now - from).toBeLessThan(MAX_MS + 100)
})
