/** Tests the repair of a record whose only good copy is in the most distant region. */
import { RegionWorld } from '@sojourn/sim'
import { expect, it, onTestFinished } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

it('a read of a corrupt record waits for a distant peer, although a nearer one has no good copy', async () => {
  const world = new RegionWorld(calmPlan(['eu', 'us', 'ap'], {}))
  onTestFinished(() => world.kill())
  const { time, network } = world
  const [eu, us] = [world.regions.get('eu')!, world.regions.get('us')!]
  network.setWire('ap', 'eu', { ...network.wire('ap', 'eu'), latencyMs: 200 })
  world.start()
  await time.advance(30_000)
  const { id } = await world.runUntilDone(eu.replica!.create({ user: 'ada' }, { write: 'all' }))
  for (const region of [eu, us]) {
    await world.runUntilDone(region.replica!.runtime.store.checkpoint())
    region.kill()
    region.start()
  }
  await time.advance(10_000)
  for (const { machine } of [eu, us]) expect(machine.disk.corruptRow()).toBeDefined()
  expect((await world.runUntilDone(eu.replica!.get(id)))?.data).toEqual({ user: 'ada' })
})
