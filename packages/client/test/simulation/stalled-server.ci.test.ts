/** A client's search for a better server must not fail or delay the calls that could succeed without it. */
import { FailoverCluster } from '@sojourn/sim'
import { expect, it, onTestFinished } from 'vitest'

const start = async (transport: 'socket' | 'fetch') => {
  const cluster = new FailoverCluster(1, { transport, shards: 1, siblingRuns: 'none', farMs: 40, linkMs: 40 })
  onTestFinished(() => {
    cluster.app.kill(true)
    return cluster.close()
  })
  await cluster.start()
  const { client } = cluster
  const { id } = await client.create({ views: 0 }, { write: 'all' })
  return { cluster, client, id, eu: cluster.server('eu-1').host }
}

it('a busy server finishes its open write, before later calls go to the next server', async () => {
  const { cluster, client, id, eu } = await start('socket')
  eu.pause()
  const writing = client.increment(id, '/views')
  await cluster.until(() => client.status().region === undefined)
  const reading = client.get(id)
  await cluster.until(() => client.status().region === 'us')
  // From now on, an answer from eu takes longer than one from us.
  cluster.network.setWire('eu-1', 'app', { ...cluster.network.wire('eu-1', 'app'), latencyMs: 150 })
  eu.resume()
  expect(await Promise.race([writing.then(() => 'write'), reading.then(() => 'read')])).toBe('write')
  expect([(await writing).data, (await reading)?.data]).toEqual([{ views: 1 }, { views: 1 }])
  expect(client.status().region).toBe('us')
})

it('an open write at a dead server fails at the failover if a logout follows it', async () => {
  const { client, id, eu } = await start('socket')
  eu.pause()
  const calls = [client.increment(id, '/views').catch(({ code }) => code), client.end(id)]
  expect(await Promise.race(calls)).toBe('CONNECTION_LOST')
  await Promise.all(calls)
})

it('a write returns to the nearest server if the current one has died since the last call', async () => {
  const { cluster, client, id } = await start('fetch')
  await cluster.stopListening('eu-1')
  await client.get(id)
  await cluster.listen('eu-1')
  cluster.server('us-1').host.pause()
  expect((await client.increment(id, '/views')).data).toEqual({ views: 1 })
})

it('only one read waits for the search while no server is better than the impaired one', async () => {
  const { cluster, client, id } = await start('fetch')
  cluster.server('eu-1').region.readiness.stop()
  for (const name of ['us-1', 'ap-1']) cluster.server(name).host.pause()
  let slowReads = 0
  for (let read = 0; read < 8; read++) {
    await cluster.after(5_000)
    const startedAt = cluster.time.now
    await client.get(id)
    if (cluster.time.now - startedAt > 100) slowReads++
  }
  expect(slowReads).toBe(1)
})
