/** The length of the replay after a crash. */
import { RegionWorld } from '@sojourn/sim'
import { expect, it, onTestFinished } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

it('[PROC-2] replayed commits count toward the next checkpoint, so repeated crashes do not lengthen the replay', async () => {
  const world = new RegionWorld({ ...calmPlan(['eu'], {}), options: { eu: { limits: { checkpointBytes: 30_000 } } } })
  onTestFinished(() => world.kill())
  world.start()
  const eu = world.regions.get('eu')!
  const replayed: number[] = []
  for (let crash = 0; crash < 6; crash++) {
    await world.time.advance(2_000)
    replayed.push(eu.replica!.status().store.uncheckpointed.records)
    await world.runUntilDone(eu.replica!.create({ text: 'x'.repeat(20_000) }))
    await world.time.advance(2_000)
    eu.kill(true)
    await world.time.advance(2_000)
    eu.start()
  }
  expect(Math.max(...replayed)).toBe(1)
})
