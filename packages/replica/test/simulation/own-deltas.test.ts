/** Tests which deltas a region leaves out of a backlog, because the peer has written them. */
import { RegionWorld } from '@sojourn/sim'
import { expect, it, onTestFinished } from 'vitest'
import { calmPlan } from '#support/simulation/calm-plan.js'
import { waysBetween } from '../../../sim/src/machine/network.js'

const DELTAS = 20
const DELTA_BYTES = 2_000

/** `eu` edits a session of `us`, while nothing from `us` arrives. So it acknowledges none of that feed. */
const writeUnacknowledged = async () => {
  const names = ['eu', 'us']
  const options = { limits: { maxRecentCommits: 2 }, links: { maxReconnectDelay: 200, digestInterval: 3_600_000 } }
  const world = new RegionWorld(calmPlan(names, options))
  onTestFinished(() => world.kill())
  const { time, network, regions } = world
  const replica = (name: string) => regions.get(name)!.replica!
  world.start()
  await time.advance(2_000)
  const { id } = await world.runUntilDone(replica('us').create({ token: 'x'.repeat(DELTA_BYTES) }))
  await time.advance(3_000)
  regions.get('eu')!.machine.disk.takeBackup()
  network.block('us', 'eu')
  for (let n = 1; n <= DELTAS; n++) {
    await world.runUntilDone(replica('eu').update(id, { n, text: `${n}`.padEnd(DELTA_BYTES) }))
    await time.advance(20)
  }
  await time.advance(500)
  const { n: arrived } = (await world.runUntilDone(replica('us').get(id)))!.data
  network.cut(waysBetween(['us'], names), true)
  const restart = async (name: string, isRestored = false) => {
    const region = regions.get(name)!
    region.stop()
    await time.advance(3_000)
    if (isRestored) region.machine.disk.restore()
    region.start()
    await time.advance(2_000)
  }
  /** Heals the partition, and returns the bytes that `us` then sends to `eu`. */
  const heal = async () => {
    const sent = () => replica('us').status().links.eu!.bytes.sent
    const before = sent()
    network.unblockAll()
    expect(await world.waitForAgreement(20)).toBeDefined()
    return sent() - before
  }
  return { arrived: arrived as number, restart, heal }
}

it.each([[[]], [['eu']], [['eu', 'eu', 'us']]])(
  'a region does not send a peer’s deltas back from its journal (restarts: %j)',
  async (restarts) => {
    const { arrived, restart, heal } = await writeUnacknowledged()
    for (const name of restarts) await restart(name)
    expect(arrived).toBeGreaterThan(3)
    expect(await heal()).toBeLessThan(DELTA_BYTES)
  },
)

it('a peer that has lost its own deltas gets them back', async () => {
  const { arrived, restart, heal } = await writeUnacknowledged()
  await restart('eu', /* isRestored */ true)
  expect(await heal()).toBeGreaterThan(arrived * DELTA_BYTES)
})
