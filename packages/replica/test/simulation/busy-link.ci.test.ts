/** A link between regions whose event loops are busy. */
import { RegionWorld } from '@sojourn/sim'
import { expect, it } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'

const TURN_MS = 250
const SESSIONS = 200
const SESSION_BYTES = 30_000

/** Gives eu a backlog of 6 MB, and lets each turn of one region's event loop take long from then on. */
const start = async (busy: string, bytesPerMs: number) => {
  const world = new RegionWorld(calmPlan(['eu', 'us'], {}, { latencyMs: 40, bytesPerMs }))
  const { time, regions } = world
  world.start()
  await time.advance(3_000)
  const [eu, us] = [regions.get('eu')!.replica!, regions.get('us')!.replica!]
  const { id } = await world.runUntilDone(eu.create({}, { write: 'all' }))
  const create = () => eu.create({ token: 'x'.repeat(SESSION_BYTES) })
  await world.runUntilDone(Promise.all(Array.from({ length: SESSIONS }, create)))
  const process = regions.get(busy)!.running!
  const pass = async (ms: number) => {
    for (let turn = 0; turn < ms / TURN_MS; turn++) {
      process.pause()
      await time.advance(TURN_MS - 5)
      process.resume()
      await time.advance(5)
    }
  }
  return { eu, us, id, pass }
}

it.each(['eu', 'us'])('an empty network carries 1 MB/s while %s is busy', async (busy) => {
  const { us, pass } = await start(busy, 100_000)
  await pass(6_000)
  expect(us.status().sessions).toBe(SESSIONS + 1)
})

it.each(['eu', 'us'])('a logout overtakes on a link of 2 Mbit/s while %s is busy', async (busy) => {
  const { eu, us, id, pass } = await start(busy, 250)
  await pass(10_000)
  void eu.end(id)
  await pass(1_250)
  expect([us.status().tombstones, us.status().sessions < SESSIONS / 2]).toEqual([1, true])
})
