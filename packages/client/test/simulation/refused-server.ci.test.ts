/** A server that all its peers refuse at its start sends its clients away. One that they refuse later keeps them. */
import { FailoverCluster } from '@sojourn/sim'
import { expect, it, onTestFinished, vi } from 'vitest'

/** Longer than servers take to notice a partition, and clients to move. */
const SETTLE_MS = 20_000
const WRONG_SECRET = 'a secret that the others do not know'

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

/** Starts a cluster in which every shard has sessions, and returns the id of one. */
const startWithSessions = async (setting?: Partial<FailoverCluster['setting']>) => {
  const cluster = await start(setting)
  const sessions = await Promise.all(Array.from({ length: 30 }, () => cluster.client.create({}, { write: 'all' })))
  return { cluster, id: sessions[0]!.id }
}

const restartRefused = (cluster: FailoverCluster, options?: { crashes: boolean }) => {
  cluster.secrets.set('eu', WRONG_SECRET)
  return cluster.restartServer('eu-1', options)
}

/** Returns a new client that has had time to choose its server. */
const newClient = async (cluster: FailoverCluster) => {
  const client = await cluster.connect(`app at ${cluster.time.now}`)
  await client.count()
  await cluster.after(SETTLE_MS)
  await client.count()
  await cluster.after(SETTLE_MS)
  return client
}

const regionOfNewClient = async (cluster: FailoverCluster) => (await newClient(cluster)).status().region
const impairmentsOf = (cluster: FailoverCluster, name: string) => cluster.statusOf(name).impairments

it.each([
  { transport: 'socket', shards: 1, crashes: false },
  { transport: 'socket', shards: 4, crashes: true },
  { transport: 'fetch', shards: 2, crashes: false },
] as const)('a logout holds for a new client of a refused server: %j', async ({ crashes, ...setting }) => {
  const { cluster, id } = await startWithSessions(setting)
  await restartRefused(cluster, { crashes })
  await cluster.server('us-1').region.end(id)
  expect(await (await newClient(cluster)).get(id)).toBeUndefined()
  expect(impairmentsOf(cluster, 'eu-1')).toEqual(['refused'])
  expect(cluster.server('eu-1').region.unhealthyReasons()).toEqual([])
  expect(impairmentsOf(cluster, 'us-1')).toBeUndefined()
})

it('a refused server stays stale after a restart, and takes clients again with the right secret', async () => {
  const { cluster } = await startWithSessions({ shards: 2 })
  await restartRefused(cluster)
  await cluster.server('eu-1').region.create({})
  await restartRefused(cluster)
  const client = await newClient(cluster)
  expect(client.status().region).toBe('us')
  cluster.secrets.clear()
  await cluster.restartServer('eu-1')
  await cluster.after(SETTLE_MS)
  expect(client.status().region).toBe('eu')
  expect(impairmentsOf(cluster, 'eu-1')).toBeUndefined()
})

it('a refused server takes clients again once a peer has accepted it', async () => {
  const { cluster } = await startWithSessions()
  await restartRefused(cluster)
  cluster.secrets.set('us', WRONG_SECRET)
  await cluster.restartServer('us-1')
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it.each([
  ['a partition', (cluster: FailoverCluster) => cluster.partition(), 'us'],
  ['the crash of a peer', (cluster: FailoverCluster) => cluster.kill(cluster.server('us-1').host), 'ap'],
  ['the restart of a peer', (cluster: FailoverCluster) => cluster.restartServer('ap-1'), 'us'],
])('a refused server stays stale after %s', async (_, fault, region) => {
  const { cluster } = await startWithSessions()
  await restartRefused(cluster)
  await fault(cluster)
  await cluster.after(SETTLE_MS)
  expect(await regionOfNewClient(cluster)).toBe(region)
})

it('a refused server keeps its clients if no other answers', async () => {
  const { cluster, id } = await startWithSessions()
  await restartRefused(cluster)
  for (const name of ['us-1', 'ap-1']) cluster.kill(cluster.server(name).host)
  expect(await (await newClient(cluster)).get(id)).toBeDefined()
})

it('a refused region stays stale when another process takes its shards', async () => {
  const { cluster } = await startWithSessions({ shards: 2 })
  await restartRefused(cluster)
  await cluster.openProcess('eu-2')
  await cluster.after(SETTLE_MS)
  await cluster.restartServer('eu-1')
  expect(await regionOfNewClient(cluster)).toBe('us')
})

it('a client keeps its logout at a server that is refused only after it has begun to serve', async () => {
  const { cluster, id } = await startWithSessions()
  const heal = cluster.partition()
  await restartRefused(cluster)
  const client = await newClient(cluster)
  await client.end(id)
  heal()
  await cluster.after(2 * SETTLE_MS)
  expect(cluster.statusOf('eu-1').links.us?.lastError?.code).toBe('LINK_SECRET')
  expect(await client.get(id)).toBeUndefined()
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it.each([
  { write: 'logout', shards: 1, crashes: false },
  { write: 'logout', shards: 4, crashes: true },
  { write: 'change', shards: 4, crashes: false },
] as const)('a refused server keeps its clients if it starts with an unconfirmed write: %j', async (row) => {
  const { cluster, id } = await startWithSessions({ shards: row.shards })
  const heal = cluster.partition()
  for (const region of ['us', 'ap']) {
    cluster.secrets.set(region, WRONG_SECRET)
    await cluster.restartServer(`${region}-1`)
  }
  await cluster.after(SETTLE_MS)
  heal()
  const { region } = cluster.server('eu-1')
  await (row.write === 'logout' ? region.end(id) : region.update(id, { role: 'guest' }))
  for (const crashes of [row.crashes, false]) {
    await cluster.restartServer('eu-1', { crashes })
    const session = await (await newClient(cluster)).get(id)
    expect(cluster.statusOf('eu-1').links.us?.lastError?.code).toBe('LINK_SECRET')
    expect(session?.data).toEqual(row.write === 'logout' ? undefined : { role: 'guest' })
    expect(impairmentsOf(cluster, 'eu-1')).toBeUndefined()
  }
})

it('a refused server is not ahead for the writes that its peers were making when it stopped', async () => {
  const { cluster, id } = await startWithSessions()
  const { region } = cluster.server('us-1')
  const keepBusy = async () => {
    for (let step = 0; step < 200; step++) await Promise.all([region.increment(id, '/n'), cluster.after(10)])
  }
  await Promise.all([keepBusy(), cluster.after(500).then(() => restartRefused(cluster))])
  expect(await regionOfNewClient(cluster)).toBe('us')
})

it('a running server keeps its clients if its peers restart with another secret', async () => {
  const { cluster } = await startWithSessions()
  for (const region of ['us', 'ap']) {
    cluster.secrets.set(region, WRONG_SECRET)
    await cluster.restartServer(`${region}-1`)
  }
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it('a server keeps its clients if one peer refuses it, and the other one does not answer', async () => {
  const { cluster } = await startWithSessions()
  cluster.kill(cluster.server('ap-1').host)
  await restartRefused(cluster)
  expect(await regionOfNewClient(cluster)).toBe('eu')
})

it('a server keeps its clients if only incoming connections fail, because anybody can open those', async () => {
  const { cluster } = await startWithSessions()
  const { network } = cluster
  const dial = network.dial.bind(network)
  // The dials of eu reach nobody, and those of its peers send each frame twice.
  vi.spyOn(network, 'dial').mockImplementation((local, url, ...rest) => {
    const connection = dial(local, local.machine === 'eu-1' ? `wss://${new URL(url).hostname}:1` : url, ...rest)
    const send = connection.send.bind(connection)
    if (url.includes('eu-1') && local.machine !== 'app')
      connection.send = (frame) => {
        send(frame)
        send(frame)
      }
    return connection
  })
  await cluster.restartServer('eu-1')
  expect(await regionOfNewClient(cluster)).toBe('eu')
  expect(cluster.statusOf('eu-1').totals.refused.FRAME_UNEXPECTED).toBeGreaterThan(0)
})

it('a first region keeps its clients if its first peers refuse it, because they lack its sessions', async () => {
  const options = { hasPeers: false }
  const cluster = await start({}, options)
  const { id } = await cluster.client.create({})
  options.hasPeers = true
  cluster.secrets.set('eu', WRONG_SECRET)
  for (const name of ['us-1', 'ap-1', 'eu-1']) {
    // An empty region would wait for its first sync.
    await cluster.server(name).region.create({})
    await cluster.restartServer(name)
  }
  expect(cluster.statusOf('eu-1').links.us?.lastError?.code).toBe('LINK_SECRET')
  expect(await (await newClient(cluster)).get(id)).toBeDefined()
})
