/** A second fault during a partition must not send clients to a server that lacks their sessions. */
import { FailoverCluster } from '@sojourn/sim'
import { describe, expect, it, onTestFinished } from 'vitest'

/** Longer than servers take to notice a partition, and clients to move. */
const SETTLE_MS = 30_000
const CALL_PAUSE_MS = 2_500

describe.each([
  ['socket', 2],
  ['fetch', 1],
] as const)('a %s client (shards: %i)', (transport, shards) => {
  const start = async (level: 'local' | 'majority' = 'local') => {
    const cluster = new FailoverCluster(1, { transport, shards, siblingRuns: 'none', farMs: 40, linkMs: 40 })
    onTestFinished(() => {
      cluster.app.kill(true)
      return cluster.close()
    })
    await cluster.start({ consistency: { read: level, write: level } })
    const logins = Array.from({ length: 8 }, () => cluster.client.create({}, { write: 'all' }))
    const { id } = (await Promise.all(logins))[0]!
    /** Returns the client's region once it has had time to move. A `fetch` client moves only while it makes calls. */
    const settle = async (client = cluster.client) => {
      for (let ms = 0; ms < SETTLE_MS; ms += CALL_PAUSE_MS)
        await Promise.allSettled([client.count(), cluster.after(CALL_PAUSE_MS)])
      return client.status().region
    }
    /** Stops all of these servers before the first starts again, so that they cannot fill each other. */
    const replace = (...names: string[]) =>
      Promise.all(names.map((name) => cluster.restartServer(name, { isEmpty: true })))
    return { cluster, client: cluster.client, id, settle, replace }
  }

  it('stays at a partitioned server that fills up, until its logouts can follow', async () => {
    const { cluster, client, id, settle } = await start()
    const heal = cluster.cutOff('eu-1')
    await settle()
    await client.end(id)
    cluster.fillDisk('eu-1')
    expect([await settle(), await client.get(id)]).toEqual(['eu', undefined])
    heal()
    expect([await settle(), await client.get(id)]).toEqual(['us', undefined])
  })

  it.each([
    ['long', SETTLE_MS],
    ['just', 0],
  ])('does not leave a full server for one that has %s been partitioned', async (_, partitionMs) => {
    const { cluster, client, id, settle } = await start()
    const heal = cluster.cutOff('us-1')
    await cluster.after(partitionMs)
    await client.end(id)
    for (const name of ['ap-1', 'eu-1']) cluster.fillDisk(name)
    expect([await settle(), await client.get(id)]).toEqual(['eu', undefined])
    heal()
    expect([await settle(), await client.get(id)]).toEqual(['us', undefined])
  })

  it('does not leave a full server for a partitioned one that has all its writes so far', async () => {
    const { cluster, settle } = await start()
    await settle()
    cluster.cutOff('us-1')
    await settle()
    for (const name of ['ap-1', 'eu-1']) cluster.fillDisk(name)
    expect(await settle()).toBe('eu')
  })

  it('avoids a server that was already full when it was partitioned', async () => {
    const { cluster, settle } = await start()
    cluster.fillDisk('eu-1')
    await settle()
    cluster.cutOff('eu-1')
    expect([await settle(), await settle(await cluster.connect('new app'))]).toEqual(['us', 'us'])
  })

  it('does not return to two empty servers that link only with each other', async () => {
    const { cluster, client, id, settle, replace } = await start()
    const heal = cluster.cutOff('us-1')
    await Promise.all([replace('eu-1', 'ap-1'), settle()])
    await cluster.server('eu-1').region.create({})
    expect([await settle(), (await client.get(id))?.id]).toEqual(['us', id])
    heal()
    expect([await settle(), (await client.get(id))?.id]).toEqual(['eu', id])
  })

  it('does not leave a server that has started alone for two empty ones', async () => {
    const { cluster, id, settle, replace } = await start()
    cluster.cutOff('eu-1')
    await replace('us-1', 'ap-1')
    await cluster.restartServer('eu-1')
    const client = await cluster.connect('new app')
    expect([await settle(client), (await client.get(id))?.id]).toEqual(['eu', id])
  })

  it('returns from a partitioned server to a replaced one that the third has filled', async () => {
    const { cluster, client, id, settle, replace } = await start()
    await settle()
    cluster.cutOff('us-1')
    await cluster.server('us-1').region.create({})
    await Promise.all([replace('eu-1'), settle()])
    expect([await settle(), (await client.get(id))?.id]).toEqual(['eu', id])
  })

  it('leaves a server that misses its quorums, even for two empty ones', async () => {
    const { cluster, settle, replace } = await start('majority')
    cluster.cutOff('eu-1')
    await replace('us-1', 'ap-1')
    expect(await settle()).toBe('us')
  })

  it('is told to wait for writes that arrive through the third region', async () => {
    const { cluster, settle } = await start()
    const probe = (name: string, positions: string[]) =>
      cluster.server(name).region.probeShards({ region: 'us', positions }, new AbortController().signal)
    cluster.partition(['us-1'])
    await settle()
    await cluster.server('us-1').region.create({})
    const positions = (await probe('us-1', [])).map(({ position }) => position)
    expect((await probe('eu-1', positions)).map(({ writes }) => writes)).toContain('arriving')
  })
})
