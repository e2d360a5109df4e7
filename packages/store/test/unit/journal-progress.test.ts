/** Tests the replication progress that is appended to the journal once a second. */
import { expect, it } from 'vitest'
import { keyOf, StoreWorld } from '#support/stores/store-world.js'

const opened = async (appendMs: number) => {
  const world = new StoreWorld({ seed: 1, fsync: 'everysec', limits: {}, appendMs, isRemote: false })
  await world.open()
  return world
}

const progressAfterKill = async (world: StoreWorld) => {
  await world.time.advance(10_000)
  await world.stop('kill')
  await world.open()
  return world.store.recovered.progress.expiredThrough
}

it('replication progress that becomes due during another append still reaches the journal', async () => {
  // One of these appends is under way at the end of the second.
  for (let startMs = 0; startMs < 1_000; startMs += 50) {
    const world = await opened(200)
    world.store.setExpiredThrough(7)
    await world.time.advance(startMs)
    void world.create(keyOf(1), 10)
    expect(await progressAfterKill(world)).toBe(7)
  }
})

it('replication progress that cannot be written to a full disk is written once there is space again', async () => {
  const world = await opened(0)
  world.disk.fullParts.add('journal')
  world.store.setExpiredThrough(7)
  await world.time.advance(1_500)
  world.disk.fullParts.clear()
  expect(await progressAfterKill(world)).toBe(7)
})
