/** Tests a logout that only the journal of a damaged region has. */
import { RegionWorld } from '@sojourn/sim'
import { expect, it, onTestFinished } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

/** More time than the regions need to link, sync and repair a record. */
const SURE_MS = 30_000

it('[STORE-4] a logout that no peer has yet survives a crash, even if an earlier journal entry is corrupt', async () => {
  const world = new RegionWorld(calmPlan(['eu', 'us'], {}))
  onTestFinished(() => world.kill())
  const { time, network } = world
  const eu = world.regions.get('eu')!
  world.start()
  await time.advance(SURE_MS)
  const { id } = await world.runUntilDone(eu.replica!.create({ user: 'ada' }, { write: 'all' }))
  const updatesFrom = time.now
  for (let views = 0; views < 50; views++) await world.runUntilDone(eu.replica!.update(id, { views }, { write: 'all' }))
  const updatesUntil = time.now

  network.cut(['eu>us', 'us>eu'], true)
  await time.advance(SURE_MS)
  expect(await world.runUntilDone(eu.replica!.end(id, { write: 'local' }))).toBe(true)
  eu.kill(true)
  // The disk picks the entry by the world's seed.
  expect(eu.machine.disk.corruptEntry()).toSatisfy((at: number) => at >= updatesFrom && at < updatesUntil)
  network.unblockAll()
  eu.start()
  await time.advance(SURE_MS)
  for (const { replica } of world.regions.values()) expect(await world.runUntilDone(replica!.get(id))).toBeUndefined()
})
