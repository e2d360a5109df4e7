/** A process that is cut off from its database, but not from other regions. */
import { expect, it, onTestFinished } from 'vitest'
import { MovingWorld, type Running } from '#support/simulation/moving-world.js'

const secret = 'the secret of these tests, long enough'
const url = (region: string, isDialed = true) => ({ [region]: isDialed ? `ws://${region}:7100` : null })

const start = (dials = ['eu', 'us']) => {
  const world = new MovingWorld('lapsed')
  onTestFinished(() => world.close())
  const eu = (name: string) =>
    world.open(name, { location: 'db', shards: 1, secret, peers: url('us', dials.includes('eu')) })
  const us = () => world.open('us-1', { location: 'us', shards: 1, secret, peers: url('eu', dials.includes('us')) })
  const setWire = (how: 'block' | 'unblock', { name }: Running) => {
    world.network[how](name, 'db')
    world.network[how]('db', name)
  }
  return { world, eu, us, setWire }
}

const replicaOf = ({ region }: Running) => region.status().shards[0]!.replica
const isLive = (process: Running, peer: string) => replicaOf(process)?.links[peer]?.state === 'live'

it.each([[['eu', 'us']], [['eu']], [['us']]])(
  '[PROC-4] a process whose lease has expired leaves its links to the next shard owner (dialing regions: %j)',
  async (dials) => {
    const { world, eu, us, setWire } = start(dials)
    const [owner, other, peer] = [await eu('eu-1'), await eu('eu-2'), await us()]
    const { id } = await owner.region.create({}, { write: 'all', timeout: '10s' })
    setWire('block', owner)
    await world.until(() => replicaOf(other) !== undefined)
    await world.until(() => isLive(other, 'us'), 20_000)
    await other.region.end(id, { write: 'all' })
    expect(await peer.region.get(id)).toBeUndefined()
    expect(replicaOf(peer)!.links.eu!.failures).not.toHaveProperty('LINK_REGION_TAKEN')
  },
)

it('[PROC-4] a process whose lease has expired reports why it has no links, and dials once it has the lease again', async () => {
  const { world, eu, us, setWire } = start(['eu'])
  const [owner, peer] = [await eu('eu-1'), await us()]
  await world.until(() => isLive(owner, 'us'))
  setWire('block', owner)
  await world.after(30_000)
  expect(replicaOf(peer)!.links.eu).toMatchObject({
    state: 'down',
    lastError: { why: expect.stringContaining('"eu" reports: the process cannot renew its lease') },
  })
  setWire('unblock', owner)
  await owner.region.create({}, { timeout: '30s' })
  await world.until(() => isLive(owner, 'us'), 200)
})
