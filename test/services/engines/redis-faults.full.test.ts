/** Regions on Redis servers that lose data, fill up, move keys or have unusual settings. */
import { openRegion, type Region, type RegionOptions } from '@sojourn/region'
import { describe, expect, it } from 'vitest'
import { output } from '#support/processes/program.js'
import { CertificateDirectory } from '#support/regions/certificates.js'
import { hasService, startService } from '#support/services/services.js'
import { until } from '#support/until.js'

const open = (location: RegionOptions['location'], more: Partial<RegionOptions> = {}) =>
  openRegion({
    region: 'eu',
    location,
    secret: 'a secret of the tests',
    shards: 1,
    processes: { host: '127.0.0.1', timeout: '60s' },
    ...more,
  })
const cli = (url: string, command: string) => output('redis-cli', ['-c', '-u', url, ...command.split(' ')])
const LISTEN = { listen: { host: '127.0.0.1', port: 0 }, peers: { us: null } }
const peerOf = (region: Region) =>
  open(':memory:', { region: 'us', peers: { eu: `ws://127.0.0.1:${region.address!.port}` } })

describe.runIf(await hasService('redis'))('a region on Redis', () => {
  it.each(['its last writes', 'everything'])(
    '[STORE-10] a region reports a fault when Redis loses %s, and recovers the data from a peer',
    async (lost) => {
      await using redis = await startService('redis')
      await using eu = await open(redis.url, LISTEN)
      await using us = await peerOf(eu)
      const faults: string[] = []
      eu.on('fault', ({ message }) => faults.push(message))
      const [kept, ended] = [await eu.create({ n: 1 }), await eu.create({})]
      if (lost !== 'everything') await cli(redis.url, 'save')
      await eu.end(ended.id)
      await eu.update(kept.id, { n: 2 })
      const isCurrent = async (region: Region) =>
        (await region.get(kept.id))?.data.n === 2 && !(await region.get(ended.id))
      await until(() => isCurrent(us), 'the peer')
      await redis.run('crash')
      await redis.run('start')
      await until(
        () => faults.some((fault) => /shard 0: the database has lost its last \d+ writes/.test(fault)),
        'the report',
      )
      await until(() => isCurrent(eu), 'the repair')
      expect((await eu.increment(kept.id, '/n', 1)).data).toEqual({ n: 3 })
      await expect(open(redis.url, { region: 'ap' })).rejects.toMatchObject({ code: 'STORE_FOREIGN' })
    },
  )

  it('the Redis engine refuses a server that evicts keys, even if CONFIG is disabled', async () => {
    await using redis = await startService(
      'redis',
      '--maxmemory-policy',
      'allkeys-lru',
      '--rename-command',
      'CONFIG',
      'HIDDEN',
    )
    await expect(open(redis.url)).rejects.toThrow(/is allkeys-lru.*Set maxmemory-policy to noeviction/)
  })

  it('the Redis engine names maxmemory in the error when the server is full, and loses no data', async () => {
    await using redis = await startService('redis', '--maxmemory-policy', 'volatile-lru')
    await using eu = await open(redis.url, { processes: { host: '127.0.0.1', lease: '10m' } })
    const { id } = await eu.create({ n: 1 })
    await cli(redis.url, 'config set maxmemory 1')
    await expect(eu.increment(id, '/n', 1)).rejects.toThrow(/Raise its maxmemory/)
    expect((await eu.get(id))?.data).toEqual({ n: 1 })
    await cli(redis.url, 'config set maxmemory 0')
    await cli(redis.url, 'script flush')
    expect((await eu.increment(id, '/n', 1)).data).toEqual({ n: 2 })
  })

  it('the Redis engine finds the primary among its hosts, also after a failover', async () => {
    await using primary = await startService('redis', '--repl-diskless-sync-delay', '0')
    const { host, port } = new URL(primary.url)
    await using replica = await startService('redis', '--replicaof', '127.0.0.1', port)
    await until(async () => /state=online/.test(await cli(primary.url, 'info replication')), 'the replica')
    await using eu = await open(`${replica.url},${host}?wait=1`)
    const { id } = await eu.create({ n: 1 })
    await cli(primary.url, 'failover')
    await until(async () => /state=online/.test(await cli(replica.url, 'info replication')), 'the failover')
    expect((await eu.increment(id, '/n', 1)).data).toEqual({ n: 2 })
  })

  it("the Redis engine verifies the server's certificate, and presents its own", async () => {
    await using certificates = await CertificateDirectory.open()
    const { caFile, certFile, keyFile } = await certificates.issue('redis')
    await using redis = await startService(
      'redis',
      '--tls-cert-file',
      certFile,
      '--tls-key-file',
      keyFile,
      '--tls-ca-cert-file',
      caFile,
    )
    await output('redis-cli', ['-u', redis.url], {
      input: `config set port 0\nconfig set tls-port ${new URL(redis.url).port}\n`,
    })
    const location = `${redis.url.replace('redis', 'rediss')}?cert=${certFile}&key=${keyFile}`
    await expect(open(location)).rejects.toThrow(/certificate/)
    await using eu = await open(`${location}&ca=${caFile}`)
    expect((await eu.create({ n: 1 })).data).toEqual({ n: 1 })
  })

  it('the Redis engine reads many rows in one round trip when a peer catches up', async () => {
    await using redis = await startService('redis')
    {
      await using before = await open(redis.url)
      await Promise.all(Array.from({ length: 2_000 }, (_, n) => before.create({ n })))
    }
    await using eu = await open(redis.url, { ...LISTEN, processes: { host: '127.0.0.1', lease: '10m' } })
    await cli(redis.url, 'config resetstat')
    await using us = await peerOf(eu)
    await until(async () => (await us.count()) === 2_000, 'all sessions')
    const scripts = Number(/evalsha:calls=(\d+)/.exec(await cli(redis.url, 'info commandstats'))![1])
    expect(scripts).toBeLessThan(200)
  })
})

it.runIf(await hasService('redis-cluster'))(
  'a shard keeps working while its hash slot migrates to another cluster node',
  async () => {
    await using cluster = await startService('redis-cluster')
    await using eu = await open(cluster.url)
    const { id } = await eu.create({ n: 0 })
    const seed = cluster.url.split(',')[0]!
    // The tag of shard 0 is in the last third of the slots.
    const nodes = await cli(seed, 'cluster nodes')
    const from = /^(\w+) (\S+)@.*-16383$/m.exec(nodes)!
    const to = /^(\w+) (\S+)@.* 0-\d+$/m.exec(nodes)!
    const at = (node: string[], command: string) => cli(`redis://${node[2]}`, command)
    const slot = await cli(seed, 'cluster keyslot {0}')
    await at(to, `cluster setslot ${slot} importing ${from[1]}`)
    await at(from, `cluster setslot ${slot} migrating ${to[1]}`)
    const counting: Promise<unknown>[] = []
    for (const key of (await at(from, `cluster getkeysinslot ${slot} 9`)).split('\n')) {
      expect(await at(from, `migrate ${to[2]!.replace(':', ' ')} ${key} 0 60000`)).toBe('OK')
      counting.push(eu.increment(id, '/n', 1))
    }
    for (const node of [to, from]) await at(node, `cluster setslot ${slot} node ${to[1]}`)
    await Promise.all(counting)
    expect((await eu.get(id))?.data).toEqual({ n: counting.length })
  },
)
