/** The semantics of Redis and Memcached keys: merges, logouts, reuse, expiry, locks and listing. */
import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { sessionKey } from '@sojourn/core/internal'
import { RedisStore } from 'connect-redis'
import { createClient } from 'redis'
import { describe, expect, it, onTestFinished } from 'vitest'
import { steppedClock } from '#support/regions/regions.js'
import { type Flags, TOKENS } from '#support/regions/servers.js'
import {
  encoded,
  memcachedOf,
  type RawClient,
  redisOf,
  serveProtocols,
  serveRegions,
} from '#support/services/protocols.js'
import { until } from '#support/until.js'

const ADA = '{"user":"ada","cart":{}}'
const ADA_WITH_TEA = '{"user":"ada","cart":{"tea":1}}'
const ADA_WITH_JAM = '{"user":"ada","cart":{"jam":2}}'
const ADA_WITH_BOTH = { user: 'ada', cart: { tea: 1, jam: 2 } }
/** The SHA-1 hashes of the Lua scripts that these libraries send. */
const SCRIPTS = {
  phpRelease: 'b70c2384248f88e6b75b9f89241a180f856ad852',
  laravelRefresh: 'd5f94f1848f0c54fff99d99dbc4d54184a157c02',
  aspNetSet: '3915ee22fda531a1d5661f2523d0443fd35ff0a4',
}
/** By version: obtain, refresh, time to live, release; and the replies for success and failure. */
const REDISLOCK = [
  [
    '0.9',
    '80a1b5f2cfccec3b7119ba7721d2127682b691a7',
    'a7aba3bc5d6e99b3003da8b9d80a63b9f4092ecf',
    '6484da7d58920897fdc22b7f9afd1a3d47524ea8',
    'cf0e94b2e9ffc7e04395cf88f7583fc309985910',
    ':1',
    ':0',
  ],
  [
    '0.10',
    'eb0c00d98f6f33b4262419a509002884540f30be',
    '5a22d7e8431313862816d4416b5e46dd70fc340d',
    '66e1084c2d842a7e8c271925aae90219fac4e129',
    '9470c810040e272ee6c579d8d4331aaf6332a7b1',
    '+OK',
    null,
  ],
] as const
const MERGE = { 'keyspace.merge': '*' }
const FINAL = { 'keyspace.final': '*' }
const BOB = '{"user":"bob"}'

const save = (client: RawClient, value: string) => client.call('SET', 'k', value, 'EX', 3_600)
const load = (client: RawClient) => client.call('GET', 'k')

const transact = async (client: RawClient, ...commands: (string | number)[][]) =>
  (await Promise.all([['MULTI'], ...commands, ['EXEC']].map((words) => client.call(...words)))).at(-1)

const temporary = async () => {
  const directory = await mkdtemp(join(tmpdir(), 'sojourn-keys-'))
  onTestFinished(() => rm(directory, { recursive: true }))
  return directory
}

/** Two connections to a server that has neither peers nor a secret. */
const oneServer = async (flags: Flags = {}) => {
  const clock = steppedClock()
  const server = await serveProtocols(flags, { clock, env: { SOJOURN_SECRET: undefined } })
  return { server, clock, a: await redisOf(server), b: await redisOf(server) }
}

const twoRegions = async (flags: Flags = {}) => {
  const regions = await serveRegions(flags)
  return { ...regions, a: await redisOf(regions.eu), b: await redisOf(regions.us) }
}

it('a string is replaced whole, so a connection pool reads exactly the value that it last wrote', async () => {
  const { a, b } = await oneServer()
  await Promise.all([save(a, '{}'), load(a)])
  await save(b, BOB)
  await load(b)
  await save(a, '{}')
  expect(await load(b)).toBe('{}')
})

it('when two regions set a Memcached key concurrently, the winning value keeps its own flags', async () => {
  const { eu, us, apart } = await serveRegions()
  const [a, b] = [await memcachedOf(eu), await memcachedOf(us)]
  const keys = ['0', '1'].flatMap((flags) => [`${flags}-eu`, `${flags}-us`])
  for (const key of keys) await a.say(`set ${key} ${key[0]} 0 3`, 'old')
  await apart(async () => {
    for (const key of keys) {
      const [plain, packer] = key.endsWith('eu') ? [a, b] : [b, a]
      for (const value of ['one', 'two', 'raw']) await plain.say(`set ${key} ${key[0]} 0 3`, value)
      await packer.say(`set ${key} 2 0 3`, 'zip')
    }
  })
  for (const key of keys) expect([`VA 3 f${key[0]}\r\nraw`, 'VA 3 f2\r\nzip']).toContain(await a.say(`mg ${key} f v`))
})

it('[CATCH-11] a read that misses a key asks the other region, whose write may not have waited', async () => {
  const { a, b, links } = await twoRegions({ 'consistency.write': 'local' })
  for (const link of links) link.stall()
  await save(a, ADA)
  const read = load(b)
  // A lock is not asked for, so its answer shows that the server has had time for the read.
  expect(await a.call('GET', 'k_LOCK')).toBeNull()
  for (const link of links) link.flow()
  expect(await read).toBe(ADA)
})

it('[QUO-8] transactions and commands of several keys on one connection wait for the other region together', async () => {
  const { eu, a, b, links, settled } = await twoRegions({ 'consistency.timeout': '60s' })
  const observer = await redisOf(eu)
  const keys = ['first', 'second', 'third']
  for (const key of keys) await a.call('HSET', key, 'step', 0)
  await settled()
  for (const link of links) link.stall()
  let replyCount = 0
  const replies = [
    transact(a, ['HSET', 'first', 'step', 1], ['EXPIRE', 'first', 600]),
    transact(a, ['HSET', 'second', 'step', 1], ['EXPIRE', 'second', 600]),
    a.call('HMGET', 'second', 'step'),
    a.call('EXISTS', 'first', 'second'),
    a.call('HSET', 'third', 'step', 1),
  ].map((reply) => reply.finally(() => replyCount++))
  await until(async () => (await observer.call('HGET', 'third', 'step')) === '1', 'the last write')
  expect(replyCount).toBe(0)
  for (const link of links) link.flow()
  expect(await Promise.all(replies)).toEqual([[':0', ':1'], [':0', ':1'], ['1'], ':2', ':0'])
  for (const key of keys) expect(await b.call('HGET', key, 'step')).toBe('1')
})

it('a read that asks the other region is answered in the protocol version with which it has begun', async () => {
  const { a } = await twoRegions()
  a.socket.end(encoded('GET', 'missing') + encoded('HELLO', 3) + encoded('GET', 'missing'))
  expect(await a.closed).toMatch(/^\$-1\r\n%7\r\n.*\r\n_\r\n$/s)
})

it('sequential Memcached writes with different flags are not counted as conflicts', async () => {
  const { eu } = await serveRegions()
  const client = await memcachedOf(eu)
  for (const item of ['1 old', '1 new', '2 new', '0 raw', '2 zip'])
    await client.say(`set key ${item[0]} 0 3`, item.slice(2))
  expect(await client.say('mg key f v')).toBe('VA 3 f2\r\nzip')
  expect(eu.status().replica.conflicts).toEqual({})
})

describe('merging of hashes and JSON objects', () => {
  it('a key in keyspace.merge keeps the edits of concurrent requests, and the exact text of unchanged fields', async () => {
    const { a, b } = await oneServer(MERGE)
    const common = '{"price": 10.0, "id": 12345678901234567891, "url": "\\/", "9": 1, "1": [ 1e3 ]'
    await Promise.all([save(a, `${common}, "n": 1}`), load(a)])
    await load(b)
    await save(a, `${common}, "n": 1.0, "a": 2.50}`)
    await save(b, `${common}, "n": 1, "b": 1}`)
    expect(await load(a)).toBe(`${common}, "n": 1.0, "b": 1,"a":2.50}`)
  })

  it("a write is merged against its connection's latest read, so that a removed field stays removed", async () => {
    const { a } = await oneServer(MERGE)
    await Promise.all([save(a, ADA), load(a), load(a), save(a, ADA_WITH_TEA), load(a), save(a, ADA_WITH_JAM)])
    expect(await load(a)).toBe(ADA_WITH_JAM)
  })

  it('a write replaces the whole value if no read precedes it, or if the key is in keyspace.whole', async () => {
    const { a, b } = await oneServer({ ...MERGE, 'keyspace.whole': 'w*' })
    await Promise.all([save(a, ADA), load(a), load(a), save(a, ADA_WITH_TEA), save(a, ADA)])
    expect(await load(a)).toBe(ADA)
    await Promise.all([a.call('SET', 'w', ADA), a.call('GET', 'w')])
    await b.call('SET', 'w', ADA_WITH_TEA)
    await a.call('SET', 'w', ADA_WITH_JAM)
    expect(await a.call('GET', 'w')).toBe(ADA_WITH_JAM)
  })

  it.each([{}, MERGE])(
    'the server still reads values in the format of earlier versions (settings: %j)',
    async (flags) => {
      const { a, server } = await oneServer({ ...flags, 'clients.port': '0' })
      const sessions = await connect({ url: server.url('clients', 'ws'), token: TOKENS.write })
      onTestFinished(() => sessions.close())
      const value = '{"user":"ada", "price":10.0, "cart":{"tea":1}, "flash":[]}'
      const json = { user: 'ada', price: 10, cart: { tea: 1, jam: [2] } }
      await sessions.create({ $db: 0, value, json }, { id: 'key:0:k' })
      expect(await load(a)).toBe('{"user":"ada", "price":10.0, "cart":{"tea":1,"jam":[2]}}')
      await save(a, BOB)
      expect(await load(a)).toBe(BOB)
    },
  )

  it('JSON values do not merge without keyspace.merge, and the server warns if only keyspace.whole is set', async () => {
    const warns = async (flags: object) =>
      (await oneServer({ ...flags, 'keyspace.whole': 'w*' })).server.log.join().includes('has no effect')
    expect([await warns({}), await warns(MERGE)]).toEqual([true, false])
  })

  it('hashes and JSON objects merge across regions and protocols, but of two other values only one is kept', async () => {
    const { a, b, us, apart } = await twoRegions(MERGE)
    await Promise.all([save(a, ADA), a.call('HSET', 'h', 'old', 1, 'kept', 1), a.call('SET', 'o', 'old')])
    await apart(async () => {
      await Promise.all([save(a, ADA_WITH_TEA), a.call('HDEL', 'h', 'old'), a.call('SET', 'o', '\x80eu')])
      await (await memcachedOf(us)).say(`set k 0 3600 ${ADA_WITH_JAM.length}`, ADA_WITH_JAM)
      await Promise.all([b.call('HINCRBY', 'h', 'new', 2), b.call('SET', 'o', '\x80us')])
    })
    expect(JSON.parse(String(await load(a)))).toEqual(ADA_WITH_BOTH)
    expect(await a.call('HGETALL', 'h')).toEqual(['kept', '1', 'new', '2'])
    expect(['\x80eu', '\x80us']).toContain(await a.call('GET', 'o'))
    expect(await b.call('MGET', 'k', 'o')).toEqual(await a.call('MGET', 'k', 'o'))
  })

  it('JSON that is too large or too deep to merge is stored whole, up to maxSessionBytes', async () => {
    const { a } = await oneServer(MERGE)
    for (const value of [`{"a":"${'x'.repeat(60_000)}"}`, `${'{"a":'.repeat(9_000)}1${'}'.repeat(9_000)}`]) {
      await save(a, value)
      expect(await load(a)).toBe(value)
    }
    expect(await save(a, 'x'.repeat(530_000))).toMatch(/^-ERR SESSION_TOO_LARGE.*maxSessionBytes/)
  })
})

describe('deleted keys', () => {
  it('a write to a keyspace.unpooled key is dropped if the key was deleted since the read, even if it was set again', async () => {
    const { a, b, server } = await oneServer({ 'keyspace.unpooled': 'k' })
    await Promise.all([save(a, 'old'), load(a)])
    await b.call('DEL', 'k')
    expect([await save(a, 'late'), await load(b)]).toEqual(['+OK', null])
    await save(b, 'new')
    await Promise.all([a.call('EXPIRE', 'k', 3_600), save(a, 'late')])
    expect(await load(a)).toBe('new')
    await save(a, 'next')
    expect(await load(b)).toBe('next')
    expect(server.status().protocols?.lateWrites).toBe(2)
  })

  it.each(['PHPREDIS_SESSION:k', 'memc.sess.key.k'])(
    'by default, a write based on a read from before a deletion is dropped for the PHP session key %s',
    async (key) => {
      const { a, b } = await oneServer()
      await Promise.all([a.call('SET', key, 'user|s:3:"ada";'), a.call('GET', key)])
      await b.call('DEL', key)
      await b.call('GET', key)
      expect([await a.call('SET', key, 'user|s:3:"ada";n|i:1;'), await b.call('GET', key)]).toEqual(['+OK', null])
    },
  )

  it('a deleted key outside keyspace.unpooled accepts any write, even of its previous value', async () => {
    const { a, b } = await oneServer()
    for (const client of [a, b]) {
      await Promise.all([save(a, ADA), load(a)])
      await b.call('DEL', 'k')
      await save(client, ADA)
      expect(await b.call('GETDEL', 'k')).toBe(ADA)
    }
  })

  it('a deleted keyspace.unpooled key can be set after a new read, by its deleter, or after the read window', async () => {
    const { a, b, clock, server } = await oneServer({ 'keyspace.unpooled': 'k' })
    const admin = await redisOf(server, TOKENS.admin)
    const cases = [
      [a, () => b.call('DEL', 'k').then(() => load(a))],
      [a, () => a.call('DEL', 'k')],
      [admin, () => admin.call('FLUSHDB')],
      [a, () => b.call('DEL', 'k').then(() => clock.advance(300_001))],
    ] as const
    for (const [client, end] of cases) {
      await Promise.all([save(client, ADA), load(client)])
      await end()
      await save(client, ADA)
      expect(await load(b)).toBe(ADA)
    }
  })

  it.each([{}, MERGE, FINAL])(
    'a key that one transaction deletes and writes again keeps its session, with the settings %j',
    async (flags) => {
      const { a, b, server } = await oneServer(flags)
      await Promise.all([
        a.call('HSET', 'h', 'user', 'ada', 'flash', 1),
        a.call('EXPIRE', 'h', 600),
        a.call('HGETALL', 'h'),
      ])
      expect(await transact(a, ['DEL', 'h'], ['EXISTS', 'h'], ['HSET', 'h', 'user', 'ada'])).toEqual([':1', ':0', ':1'])
      expect([await b.call('HGETALL', 'h'), await b.call('TTL', 'h')]).toEqual([['user', 'ada'], ':-1'])
      await Promise.all([save(a, ADA), load(a)])
      await save(b, ADA_WITH_TEA)
      await transact(a, ['DEL', 'k'], ['SET', 'k', ADA_WITH_JAM])
      expect([await load(b), server.status().replica.tombstones]).toEqual([ADA_WITH_JAM, 0])
      await transact(a, ['DEL', 'k'], ['SET', 'k', BOB], ['DEL', 'k'])
      expect([await load(b), server.status().replica.tombstones]).toEqual([null, 1])
    },
  )

  it.each(['expired', 'unknown'])(
    'a keyspace.final key can be set again after it expired, but not after a deletion (first session: %s)',
    async (state) => {
      const { a, b, server, clock } = await oneServer({ ...FINAL, purgeGrace: state === 'expired' ? '1d' : '1s' })
      const inspect = () => server.ask('/inspect', { token: TOKENS.admin, body: { handle: sessionKey('key:0:k') } })
      await a.call('SET', 'k', ADA, 'PX', 1)
      clock.advance(2)
      expect(await load(a)).toBeNull()
      await save(a, BOB)
      clock.advance(2_000)
      await until(async () => (await (await inspect()).text()).includes(`"${state}"`), state)
      expect([await load(b), await b.call('DEL', 'k')]).toEqual([BOB, ':1'])
      expect([await save(a, BOB), await load(b)]).toEqual(['+OK', null])
    },
  )

  it('a keyspace.final key also stays deleted if EXPIRE 0 deleted it', async () => {
    const { a, b } = await oneServer({ 'keyspace.final': 'k*' })
    await Promise.all([save(a, ADA), a.call('EXPIRE', 'k', 0)])
    expect([await save(b, BOB), await load(b)]).toEqual(['+OK', null])
  })

  it('a deleted keyspace.final key accepts no write, even a day later', async () => {
    const { a, b, clock } = await oneServer({ 'keyspace.final': 'k*' })
    await Promise.all([save(a, ADA), a.call('DEL', 'k')])
    clock.advance(86_400_000)
    expect([await save(b, BOB), await load(b)]).toEqual(['+OK', null])
    expect(await b.call('SETNX', 'k', BOB)).toMatch(/keyspace\.final/)
  })

  it('a late write does not revive a keyspace.unpooled key under its old name after RENAME', async () => {
    const { a, b } = await oneServer({ shards: '4', 'keyspace.unpooled': '*' })
    await Promise.all([a.call('HSET', 'old', 'cart', 'tea'), a.call('HGETALL', 'old')])
    await b.call('RENAME', 'old', 'new')
    await a.call('HSET', 'old', 'late', 1)
    expect([await b.call('EXISTS', 'old'), await b.call('HGETALL', 'new')]).toEqual([':0', ['cart', 'tea']])
  })

  it('a key that was deleted and set again is not overwritten by a region that missed the deletion', async () => {
    const { a, b, apart } = await twoRegions({ 'consistency.timeout': '100ms' })
    await save(a, ADA)
    await apart(async () => {
      await Promise.all([a.call('DEL', 'k'), save(a, BOB)])
      await Promise.all([load(b), save(b, ADA_WITH_TEA)])
    })
    expect([await load(a), await load(b)]).toEqual([BOB, BOB])

    await a.call('DEL', 'k')
    await apart(() => Promise.all([save(a, 'eu'), save(b, 'us')]))
    expect(['eu', 'us']).toContain(await load(a))
    expect(await load(b)).toBe(await load(a))
    expect(await a.call('DBSIZE')).toBe(':1')
  })

  it('a key stays deleted when an earlier write from another region arrives afterwards', async () => {
    const { a, b, apart } = await twoRegions({ 'consistency.timeout': '100ms' })
    for (const value of [ADA, BOB]) {
      await apart(async () => {
        expect([await save(a, value), await load(a)]).toEqual(['+OK', value])
        const savedAt = Date.now()
        await until(() => Date.now() > savedAt + 5, 'a later time than that of the write')
        expect(await b.call('DEL', 'k')).toBe(':0')
      })
      expect([await load(a), await load(b)]).toEqual([null, null])
    }
  })

  it('deleting a key that never existed leaves no record', async () => {
    const { a, server } = await oneServer()
    await a.call('DEL', 'k')
    expect(server.status().replica).toMatchObject({ tombstones: 0, cutoffs: 0 })
  })
})

it('a key expires unless it is renewed, and can then be set again', async () => {
  const { a, b, clock } = await oneServer({ ...MERGE, 'keyspace.readWindow': '1d' })
  await save(a, ADA)
  clock.advance(3_000_000)
  expect([await a.call('EXPIRE', 'k', 3_600), await a.call('TTL', 'k')]).toEqual([':1', ':3600'])
  clock.advance(3_000_000)
  expect(await load(a)).toBe(ADA)
  clock.advance(800_000)
  expect(await load(b)).toBeNull()
  await save(a, ADA_WITH_TEA)
  expect(await load(b)).toBe(ADA_WITH_TEA)
})

describe('ordering, locks and quorums over the Redis protocol', () => {
  it("WAIT returns the number of regions that have the connection's writes and deletions", async () => {
    const { a, b, apart } = await twoRegions()
    expect(await Promise.all([save(a, ADA), a.call('WAIT', 5, 0)])).toEqual(['+OK', ':1'])
    expect(await load(b)).toBe(ADA)
    for (const change of [() => save(a, BOB), () => a.call('DEL', 'k')]) {
      await apart(async () => expect((await Promise.all([change(), a.call('WAIT', 1, 20)]))[1]).toBe(':0'))
      expect(await a.call('WAIT', 1, 0)).toBe(':1')
    }
  })

  it('EXEC fails if a watched key has changed, and runs its commands without interleaving', async () => {
    const { a, b } = await oneServer()
    await Promise.all([save(a, '1'), a.call('WATCH', 'k')])
    await save(b, '0')
    const twice = (client: RawClient) => transact(client, ['INCR', 'k'], ['DECR', 'k'])
    expect(await twice(a)).toBe('*-1')
    expect(await Promise.all([a, b, a, b].map(twice))).toEqual(Array(4).fill([':1', ':0']))
  })

  it('a lock key lives only in memory, until it expires or its owner releases it', async () => {
    const { a, clock, server } = await oneServer({ 'keyspace.maxLocks': '1' })
    const lock = (key: string) => a.call('SET', key, 'mine', 'NX', 'EX', 200)
    expect([await lock('a_LOCK'), await lock('a_LOCK')]).toEqual(['+OK', null])
    expect(await lock('b_LOCK')).toMatch(/keyspace\.maxLocks/)
    clock.advance(200_000)
    expect(await lock('b_LOCK')).toBe('+OK')
    const release = (owner: string) => a.call('EVALSHA', SCRIPTS.phpRelease, 1, 'b_LOCK', owner)
    expect([await release('yours'), await release('mine')]).toEqual([':0', ':1'])
    expect(server.status().replica.totals.commits).toBe(0)
  })

  it('a lock key lasts 5 minutes without a renewal', async () => {
    const { a, clock } = await oneServer()
    await a.call('SET', 'a_LOCK', 'mine', 'NX', 'EX', 600)
    clock.advance(200_000)
    expect([await a.call('EXPIRE', 'a_LOCK', 600), await a.call('TTL', 'a_LOCK')]).toEqual([':1', ':300'])
    clock.advance(300_000)
    expect(await a.call('GET', 'a_LOCK')).toBeNull()
  })

  it('the servers of a region share keys, counters, locks and SCAN cursors', async () => {
    const data = await temporary()
    const start = () => serveProtocols({ shards: '2', 'processes.timeout': '2m' }, {}, data)
    const servers = [await start(), await start()] as const
    await until(async () => {
      const status = (await (await servers[0].ask('/status')).json()) as { servers?: { shards: number[] }[] }
      return status.servers?.every(({ shards }) => shards.length === 1)
    }, 'a shard on each server')
    const [a, b] = [await redisOf(servers[0], TOKENS.admin), await redisOf(servers[1], TOKENS.admin)]
    const names = Array.from({ length: 30 }, (_, at) => `k${at}`)
    const race = (words: (name: string) => string[]) =>
      Promise.all(
        names.map(async (name) => (await Promise.all([a, b].map((each) => each.call(...words(name))))).sort()),
      )
    const oneWinner = names.map(() => [':0', ':1'])
    expect(await race((name) => ['SETNX', `${name}_LOCK`, '\x01'.repeat(256)])).toEqual(oneWinner)
    for (const _ of ['new', 'reused']) {
      await a.call('DEL', ...names)
      expect(await race((name) => ['SETNX', name, 'v'])).toEqual(oneWinner)
    }
    expect(await race((name) => ['TTL', name])).toEqual(names.map(() => [':-1', ':-1']))
    expect(new Set((await race(() => ['INCR', 'n'])).flat()).size).toBe(60)
    const [cursor, first] = (await a.call('SCAN', 0)) as [string, string[]]
    const [end, rest] = (await b.call('SCAN', cursor, 'COUNT', 100)) as [string, string[]]
    expect([end, first.length, rest.length, new Set([...first, ...rest]).size]).toEqual(['0', 10, 21, 31])
    expect(await a.call('MGET', ...first, ...rest)).not.toContain(null)
  })
})

describe('emulated Lua scripts', () => {
  it.each(REDISLOCK)(
    "the scripts of redislock %s let only a lock's owner refresh or release it",
    async (_, obtain, refresh, left, release, yes, no) => {
      const { a } = await oneServer()
      const run = (sha: string, ...args: (string | number)[]) => a.call('EVALSHA', sha, 1, 'ticket.lock', ...args)
      const take = (value: string) => run(obtain, value, 2, 600_000)
      expect([await take('me'), await take('us'), await take('me+data')]).toEqual(['+OK', null, '+OK'])
      expect([await run(refresh, 'us', 1), await run(refresh, 'me+data', 9_000_000)]).toEqual([no, yes])
      expect(await run(left, 'me+data')).toMatch(/^:[89]\d{6}$/)
      expect([await run(release, 'us'), await run(release, 'me+data'), await take('us')]).toEqual([no, yes, '+OK'])
    },
  )

  it("Laravel's script renews a lock only for its owner, and removes the expiry if the time is 0", async () => {
    const { a } = await oneServer()
    const refresh = async (owner: string, seconds: number) => [
      await a.call('EVALSHA', SCRIPTS.laravelRefresh, 1, 'job', owner, seconds),
      await a.call('TTL', 'job'),
    ]
    expect(await refresh('me', 10)).toEqual([':0', ':-2'])
    await a.call('SET', 'job', 'me', 'NX', 'EX', 600)
    expect(await refresh('us', 9_000)).toEqual([':0', expect.stringMatching(/^:[56]\d\d$/)])
    expect(await refresh('me', 9_000)).toEqual([':1', expect.stringMatching(/^:[89]\d{3}$/)])
    expect(await refresh('me', 0)).toEqual([':1', ':-1'])
  })

  it("the script of ASP.NET's RedisCache sets a session with its expiry, and unknown scripts are rejected", async () => {
    const { a } = await oneServer()
    expect(await a.call('EVALSHA', SCRIPTS.aspNetSet, 1, 'k', -1, 12_000, 1_200, '\x02\xff')).toBe(':1')
    expect(await a.call('HMGET', 'k', 'absexp', 'sldexp', 'data')).toEqual(['-1', '12000', '\x02\xff'])
    expect(await a.call('TTL', 'k')).toMatch(/^:1[12]\d\d$/)
    expect(await a.call('EVALSHA', SCRIPTS.aspNetSet, 1, 'k', -1)).toMatch(/takes a key and 4 arguments/)
    expect(await a.call('EVALSHA', '0'.repeat(40), 0)).toMatch(/^-NOSCRIPT/)
    expect(await a.call('EVAL', 'return 1', 0)).toMatch(/runs no Lua/)
  })
})

it('key names never reach a disk, log or metric, and SCAN lists aliases that can be read and deleted', async () => {
  const data = await temporary()
  const server = await serveProtocols({ 'keyspace.prefixes': 'public:' }, {}, data)
  const a = await redisOf(server, TOKENS.admin)
  for (const name of ['sess:SECRET', 'x:SECRET:y', 'public:SECRET'])
    await Promise.all([a.call('SET', name, 1), a.call('DEL', name), a.call('SET', name, '\xff'), a.call(name)])
  const [, [alias, ...others]] = (await a.call('SCAN', 0, 'MATCH', 'sess:*')) as [string, string[]]
  expect([alias, others]).toEqual([expect.stringMatching(/^sess:sojourn-handle-[0-9a-f]{32}$/), []])
  expect(await a.call('GET', alias!)).toBe('\xff')
  expect(await (await redisOf(server)).call('GET', alias!)).toMatch(/^-NOPERM/)
  expect(await a.call('SET', alias!, 1)).toMatch(/an alias/)
  expect([await a.call('DEL', alias!), await a.call('GET', 'sess:SECRET')]).toEqual([':1', null])
  expect(await a.call('KEYS', 'public:*')).toHaveLength(1)
  const files = (await readdir(data, { recursive: true })).map((file) =>
    readFile(join(data, file), 'latin1').catch(() => ''),
  )
  const all = [...(await Promise.all(files)), ...server.log, await (await server.ask('/metrics')).text()].join()
  expect([all.includes('public:'), /:SECRET/i.test(all)]).toEqual([true, false])
  expect([await a.call('FLUSHDB'), await a.call('DBSIZE')]).toEqual(['+OK', ':0'])
})

it('connect-redis can count, list and clear its sessions over the Redis protocol', async () => {
  const { server, a } = await oneServer()
  await a.call('MSET', 'sess:1', BOB, 'other', ADA)
  const client = await createClient({ url: server.url('redis', 'redis'), password: TOKENS.admin }).connect()
  onTestFinished(() => client.destroy())
  const store = new RedisStore({ client })
  expect(await store.all()).toMatchObject([{ user: 'bob' }])
  await store.clear()
  expect([await store.length(), await a.call('GET', 'other')]).toEqual([0, ADA])
})

it('a key lasts for a time to live above 30 days, also if it gets that later', async () => {
  const { server, a, clock } = await oneServer()
  const daySeconds = 86_400
  const seconds = 90 * daySeconds
  for (const key of ['set again', 'expired', 'reused']) await a.call('SET', key, 'short', 'EX', 60)
  await a.call('DEL', 'reused')
  await a.call('SET', 'reused', 'short', 'EX', 60)
  await a.call('HSET', 'hash', 'field', 'value')
  for (const key of ['new', 'set again', 'reused']) await a.call('SET', key, 'long', 'EX', seconds)
  for (const key of ['expired', 'hash']) await a.call('EXPIRE', key, seconds)
  await (await memcachedOf(server)).say(`set item 0 ${Math.ceil(clock.now() / 1_000) + seconds} 1`, 'x')
  await a.call('SET', 'a month', 'value', 'EX', 30 * daySeconds)
  await a.call('SET', 'no expiry', 'value')
  const keys = ['new', 'set again', 'reused', 'expired', 'hash', 'item']
  const daysLeft = async (key: string) => Math.round(Number(String(await a.call('TTL', key)).slice(1)) / daySeconds)
  expect(await Promise.all([...keys, 'a month'].map(daysLeft))).toEqual([...keys.map(() => 90), 30])
  expect(await a.call('TTL', 'no expiry')).toBe(':-1')
  clock.advance(89 * daySeconds * 1_000)
  expect(await a.call('EXISTS', ...keys)).toBe(`:${keys.length}`)
  clock.advance(6 * daySeconds * 1_000)
  expect(await a.call('EXISTS', ...keys)).toBe(':0')
})

describe('[QUO-8] while the other region does not answer', () => {
  const KEYS = Array.from({ length: 20 }, (_, number) => `key${number}`)

  /** The waits never end by themselves, and a connection may run two commands at once. */
  const stalled = async () => {
    const limits = { 'redis.limits.maxInFlight': '2', 'memcached.limits.maxInFlight': '2' }
    const regions = await twoRegions({ 'consistency.timeout': '60s', ...limits })
    const observer = await redisOf(regions.eu)
    const memcached = await memcachedOf(regions.eu)
    await observer.call('SET', 'last', 'old')
    for (const link of regions.links) link.stall()
    const flow = () => {
      for (const link of regions.links) link.flow()
    }
    const hasRunLast = () => until(async () => (await observer.call('GET', 'last')) === 'new', 'the last command')
    return { ...regions, memcached, flow, hasRunLast }
  }

  it('writes do not keep later commands from running', async () => {
    const { a, flow, hasRunLast } = await stalled()
    const replies = [...KEYS.map((key) => a.call('SET', key, 'value')), a.call('SET', 'last', 'new')]
    await hasRunLast()
    flow()
    expect((await Promise.all(replies)).at(-1)).toBe('+OK')
  })

  it('the same holds for Memcached', async () => {
    const { memcached, flow, hasRunLast } = await stalled()
    const lines = KEYS.flatMap((key) => [`set ${key} 0 0 1`, 'x'])
    const replies = memcached.say(...lines, 'set last 0 0 3', 'new')
    await hasRunLast()
    flow()
    expect((await replies).match(/STORED/g)).toHaveLength(KEYS.length + 1)
  })
})
