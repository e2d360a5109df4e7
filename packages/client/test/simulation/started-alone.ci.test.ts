/** A server that has lost its links, or has restarted without them, keeps its clients. */
import { FailoverCluster } from '@sojourn/sim'
import { expect, it, onTestFinished } from 'vitest'

/** Longer than servers take to notice a partition, and clients to move. */
const SETTLE_MS = 20_000

const start = async (setting?: Partial<FailoverCluster['setting']>, options?: { hasPeers: boolean }) => {
  const usual = { transport: 'socket', shards: 1, siblingRuns: 'none', farMs: 40, linkMs: 40 } as const
  const cluster = new FailoverCluster(1, { ...usual, ...setting })
  onTestFinished(() => {
    cluster.app.kill(true)
    return cluster.close()
  })
  await cluster.start(options)
  return cluster
}

const startPartitioned = async (setting?: Partial<FailoverCluster['setting']>) => {
  const cluster = await start(setting)
  cluster.partition()
  await cluster.after(SETTLE_MS)
  return cluster
}

const regionOfNewClient = async (cluster: FailoverCluster) => {
  const client = await cluster.connect(`app at ${cluster.time.now}`)
  await cluster.after(SETTLE_MS)
  await client.create({})
  return client.status().region
}

it.each([1, 4])(
  'a new client stays at a restarted server with a logout that no peer has (shards: %i)',
  async (shards) => {
    const cluster = await start({ shards })
    const { id } = await cluster.client.create({}, { write: 'all' })
    cluster.partition()
    await cluster.client.end(id)
    for (const _ of ['the first restart', 'the second']) {
      await cluster.restartServer('eu-1')
      expect(await regionOfNewClient(cluster)).toBe('eu')
      expect(cluster.statusOf('eu-1').impairments).toBeUndefined()
    }
  },
)

it('a new client stays with its logout at a server that has crashed before its first checkpoint', async () => {
  const cluster = await start()
  const { id } = await cluster.client.create({}, { write: 'all' })
  cluster.partition()
  await cluster.client.end(id)
  await cluster.restartServer('eu-1', { crashes: true })
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it('a new client stays at a restarted server with a logout that only a stopped peer has', async () => {
  const cluster = await start()
  const { id } = await cluster.client.create({}, { write: 'all' })
  cluster.cutOff('us-1')
  await cluster.client.end(id, { write: 'majority' })
  cluster.kill(cluster.server('ap-1').host)
  await cluster.restartServer('eu-1')
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it('clients stay together at a server that has restarted without links, before and after a logout', async () => {
  const cluster = await start({ shards: 4 })
  const { id } = await cluster.client.create({}, { write: 'all' })
  await cluster.after(SETTLE_MS)
  cluster.partition()
  await cluster.restartServer('eu-1')
  expect(await regionOfNewClient(cluster)).toBe('eu')
  await cluster.server('eu-1').region.end(id)
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it('a client stays at a server that restarts with its first peers, and does not reach them', async () => {
  const options = { hasPeers: false }
  const cluster = await start({}, options)
  await cluster.client.create({})
  cluster.partition()
  options.hasPeers = true
  await cluster.restartServer('eu-1')
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it('a replaced server that has linked once keeps its clients after a restart without links', async () => {
  const cluster = await start()
  await cluster.client.create({}, { write: 'all' })
  await cluster.restartServer('eu-1', { isEmpty: true })
  await cluster.after(SETTLE_MS)
  cluster.partition()
  await cluster.restartServer('eu-1')
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it.each([
  ['stops', 1],
  ['crashes', 1],
  ['crashes', 2],
])('a client stays in a partitioned region whose other process %s (shards: %i)', async (event, shards) => {
  const cluster = await startPartitioned({ siblingRuns: 'some', shards })
  const sibling = cluster.server('eu-2')
  expect(sibling.region.membership.shards.all).toHaveLength(1)
  if (event === 'stops') await cluster.stop(sibling)
  else cluster.kill(sibling.host)
  await cluster.after(SETTLE_MS)
  expect(await cluster.serverInUse()).toBe('eu-1')
})
