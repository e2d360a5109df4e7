/** `updateHandle` in a region that has missed a write. */
import { expect, it } from 'vitest'
import { openRegions } from '#support/simulation/virtual-regions.js'

it('updateHandle asks the other regions for a session that has not arrived', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { id, handle } = await regions.eu.create({ role: 'reader' })
  expect(await regions.us.updateHandle(handle, { role: 'editor' })).toBe(true)
  await regions.settled()
  expect((await regions.eu.get(id))?.data).toEqual({ role: 'editor' })
})

it('at a write quorum, updateHandle removes a field that its region has missed', async () => {
  await using regions = await openRegions(['eu', 'us', 'ap'])
  const { id, handle } = await regions.eu.create({ user: 'ada' }, { write: 'all' })
  regions.stall('ap', 'eu')
  regions.stall('ap', 'us')
  await regions.eu.update(id, { role: 'admin' }, { write: 'majority' })
  const removal = regions.ap.updateHandle(handle, { role: null }, { write: 'majority' })
  regions.flow('ap', 'us')
  expect(await removal).toBe(true)
  regions.flow('ap', 'eu')
  await regions.settled()
  expect((await regions.eu.get(id))?.data).toEqual({ user: 'ada' })
})
