/** The listeners for Redis's and Memcached's protocols: tokens, TLS, limits, metrics and shutdown. */

import { once } from 'node:events'
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { addUp } from '@sojourn/region/admin'
import type { Activity } from '@sojourn/wire'
import { describe, expect, it } from 'vitest'
import { CertificateDirectory } from '#support/regions/certificates.js'
import { steppedClock } from '#support/regions/regions.js'
import { type Server, startServer, TOKENS } from '#support/regions/servers.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import {
  encoded,
  memcachedOf,
  packed,
  portOf,
  RawClient,
  redisOf,
  serveProtocols,
  serveRegions,
} from '#support/services/protocols.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'
import type { Caller } from '../../src/dialogue.js'
import { Input } from '../../src/input.js'
import { OPERATIONS } from '../../src/memcached/binary.js'
import { COMMANDS as MEMCACHED } from '../../src/memcached/text-dialogue.js'
import { COMMANDS as REDIS } from '../../src/redis/commands.js'
import { Parser } from '../../src/redis/parser.js'

const statusOf = (server: Server, name = 'redis') => server.status().protocols!.listeners[name]!
const CLIENTS = { redis: redisOf, memcached: memcachedOf }

describe('access control', () => {
  it('the Redis and Memcached listeners are off by default, and need tokens unless anyone is allowed', async () => {
    const plain = await startServer('eu', ':memory:')
    await plain.stop()
    expect(plain.status().protocols).toBeUndefined()
    await expect(serveProtocols({}, { env: { SOJOURN_TOKENS: undefined } })).rejects.toThrow(/but redis\.port is/)
    const open = new RawClient(await portOf(await serveProtocols({ 'redis.dangerouslyAllowAnyone': 'true' }), 'redis'))
    open.socket.end(`set k "a b\\x21"\r\n\r\nget 'k'\nflushall\n`)
    expect(await open.closed).toMatch(/^\+OK\r\n\$4\r\na b!\r\n-NOPERM/)
  })

  it('every Redis command needs a token, and writes need a token with write scope', async () => {
    const client = new RawClient(await portOf(await serveProtocols(), 'redis'))
    const passing = async (refusal: string) => {
      const names: string[] = []
      for (const [name, { arity }] of REDIS)
        if (
          name !== 'quit' &&
          !String(await client.call(name, ...Array(Math.abs(arity) - 1).fill(0))).startsWith(refusal)
        )
          names.push(name)
      return names.join(' ')
    }
    expect(await client.call('AUTH', 'wrong')).toMatch(/^-WRONGPASS/)
    expect(await client.call('AUTH', `${TOKENS.read} `)).toMatch(/^-WRONGPASS .* white space/)
    expect(await passing('-NOAUTH')).toBe('auth')
    expect(await client.call('HELLO', 3, 'AUTH', 'default', TOKENS.read)).toMatchObject({ proto: ':3' })
    expect(await passing('-NOPERM')).toBe(
      'get mget strlen hgetall hget hmget hexists hkeys hvals hlen exists type ttl pttl select dbsize ' +
        'auth hello ping echo time client info config command multi exec discard watch unwatch',
    )
  })

  it("Memcached's text protocol takes the token from the first set command or from a key prefix", async () => {
    const server = await serveProtocols()
    await (await memcachedOf(server)).say('set k 0 0 1', 'v')
    const client = new RawClient(await portOf(server, 'memcached'))
    for (const lines of [['get k'], ['set k 0 0 1', 'w']]) expect(await client.say(...lines)).toMatch(/TOKEN_REFUSED/)
    const key = `token=${TOKENS.read}@k`
    expect(await client.say(`get ${key}`)).toBe(`VALUE ${key} 0 1\r\nv\r\nEND`)
    for (const line of ['delete k', 'gat 1 k', 'mg k T1', 'md k', 'flush_all'])
      expect(await client.say(line)).toMatch(/SCOPE_REFUSED/)
    await expect(client.say('get token=wrong@k')).rejects.toThrow(/TOKEN_REFUSED/)
  })

  it("Memcached's binary protocol takes the token from SASL or from a key prefix, and checks each command's scope", async () => {
    const client = new RawClient(await portOf(await serveProtocols(), 'memcached'))
    const allowed = async () => {
      const labels = new Set<string>()
      for (const [opcode, { label, extraBytes, name }] of OPERATIONS) {
        const packet = { opcode, extras: '00'.repeat(extraBytes[0]!), key: name === 'key' ? 'k' : '' }
        if (label !== 'quit' && label !== 'mn' && (await client.send(packet))[0]?.status !== 0x20) labels.add(label)
      }
      return [...labels].join(' ')
    }
    const sasl = async (token: string) =>
      (await client.send({ opcode: 0x21, key: 'PLAIN', value: `\0app\0${token}` }))[0]
    expect(await sasl('wrong')).toMatchObject({ status: 0x20, value: expect.stringContaining('TOKEN_REFUSED') })
    expect(await allowed()).toBe('version sasl')
    expect(await sasl(TOKENS.read)).toMatchObject({ status: 0 })
    expect(await allowed()).toBe('get version stats sasl')
    const key = `token=${TOKENS.write}@k`
    const set = { opcode: 0x11, key, extras: '0000000500000000', value: 'v' }
    expect(await client.send(set, { opcode: 0x0c, key, opaque: 7 }, { opcode: 0x00, key: 'k' })).toMatchObject([
      { key, value: 'v', extras: '00000005', opaque: 7 },
      { value: 'v' },
    ])
    expect(await client.send({ ...set, value: 'x'.repeat(530_000), opaque: 8 })).toMatchObject([
      { status: 3, opaque: 8 },
    ])
  })

  it('a large write is accepted if the token comes with it or directly before it', async () => {
    const server = await serveProtocols()
    const open = async (name: 'redis' | 'memcached') => new RawClient(await portOf(server, name))
    const value = 'x'.repeat(5_000)
    const set = (key: string) => ({ opcode: 0x01, key, extras: '00'.repeat(8), value })
    const [key, sasl] = [`token=${TOKENS.write}@k`, { opcode: 0x21, key: 'PLAIN', value: `\0app\0${TOKENS.write}` }]
    expect(await (await open('memcached')).say(`set ${key} 0 0 5000`, value)).toBe('STORED')
    expect(await (await open('memcached')).send(set(key))).toMatchObject([{ status: 0 }])
    expect(await (await open('memcached')).send(sasl, set('k'))).toMatchObject([{ status: 0 }, { status: 0 }])
    const redis = await open('redis')
    redis.socket.end(encoded('AUTH', TOKENS.write) + encoded('SET', 'k', value))
    expect(await redis.closed).toBe('+OK\r\n+OK\r\n')
    const stranger = await open('memcached')
    stranger.socket.write(packed(set('k')).slice(0, -value.length), 'latin1')
    expect(await stranger.closed).toMatch(/before authentication/)
  })

  it.each(['redis', 'memcached'] as const)(
    'the %s listener requires a client certificate, and disconnects a client whose token was removed',
    async (name) => {
      await using certificates = await CertificateDirectory.open()
      const paths = await certificates.issue('eu')
      const tokensFile = `${paths.caFile}.tokens`
      await writeFile(tokensFile, `app:write:${TOKENS.write}`)
      const tls = Object.entries({ ...paths, requireClientCertificate: 'true' }).map(([key, value]) => [
        `${name}.tls.${key}`,
        value,
      ])
      const server = await serveProtocols(
        { ...Object.fromEntries(tls), tokensFile },
        { env: { SOJOURN_TOKENS: undefined } },
      )
      const [cert, key, ca] = await Promise.all(Object.values(paths).map((path) => readFile(path)))
      const to = { host: '127.0.0.1', port: await portOf(server, name), ca }
      const authenticate = (client: RawClient) =>
        name === 'redis' ? client.call('AUTH', TOKENS.write) : client.say(`get token=${TOKENS.write}@k`)
      for (const stranger of [to.port, connect(to)].map((each) => new RawClient(each)))
        await expect(authenticate(stranger)).rejects.toThrow(/closed/)
      const client = new RawClient(connect({ ...to, cert, key }))
      expect(await authenticate(client)).toMatch(/^(\+OK|END)$/)
      await writeFile(tokensFile, `app:write:${TOKENS.admin}`)
      server.reload()
      await client.closed
      expect(statusOf(server, name).errors).toEqual({ TOKEN_REFUSED: 1 })
    },
  )
})

describe('limits', () => {
  it('an invalid or oversized command closes the connection with an explanation, before its data arrives', async () => {
    const server = await serveProtocols()
    for (const [name, bytes, cause] of [
      ['redis', '*1\r\n$9999999999\r\n', /maxCommandBytes/],
      ['redis', '*9999999999\r\n', /maxCommandBytes/],
      ['redis', '*1\r\n$-5\r\n', /invalid bulk length/],
      ['redis', '*1\r\n$1\r\nabc', /declared length/],
      ['redis', 'x'.repeat(65_537), /a line of more than/],
      ['redis', 'get "k\r\n', /unbalanced quotes/],
      ['redis', 'POST / HTTP/1.1\r\n\r\nSET k v\r\n', /HTTP\r\n$/],
      ['memcached', 'set k 0 0 9999999999\r\n', /maxCommandBytes/],
      ['memcached', 'set a b 0 0 7\r\nversion\r\n', /format\r\n$/],
    ] as const) {
      const client = await CLIENTS[name](server)
      client.socket.write(bytes, 'latin1')
      expect(await client.closed).toMatch(cause)
    }
    for (const [bytes, cause] of [
      [packed({ opcode: 0x01, value: 'x'.repeat(5_000) }).slice(0, 24), /before authentication/],
      [packed({ opcode: 0x00, key: 'k' }).replace('\x00\x01', '\x00\x09'), /shorter than its key/],
      [`${packed({ opcode: 0x0a })}${'get k\r\n'.repeat(4)}`, /does not begin with 0x80/],
    ] as const) {
      const client = new RawClient(await portOf(server, 'memcached'))
      client.socket.write(bytes, 'latin1')
      expect(await client.closed).toMatch(cause)
    }
    const stranger = new RawClient(await portOf(server, 'redis'))
    stranger.socket.write('*1\r\n$5000\r\n')
    expect(await stranger.closed).toMatch(/before authentication/)
  })

  it.each(['maxHandshakes', 'maxHandshakesPerAddress'])(
    'when %s is exceeded, the listener tells the evicted client why, and logs it',
    async (limit) => {
      const server = await serveProtocols({ [`redis.limits.${limit}`]: '1' })
      const first = new RawClient(await portOf(server, 'redis'))
      await once(first.socket, 'connect')
      expect(await (await redisOf(server)).call('PING')).toBe('+PONG')
      for (const message of [await first.closed, server.log.join()])
        expect(message).toContain(`(redis.limits.${limit})`)
    },
  )

  it('an incomplete command or a missing token times out, but an idle client stays connected', async () => {
    const clock = steppedClock()
    const server = await serveProtocols({}, { clock })
    const [idle, half, value] = [await redisOf(server), await redisOf(server), await memcachedOf(server)]
    const stranger = new RawClient(await portOf(server, 'redis'))
    await stranger.call('PING')
    half.socket.write('*2\r\n$3\r\nGET\r\n')
    value.socket.write('set k 0 0 5\r\nab')
    await until(() => statusOf(server).heldBytes && statusOf(server, 'memcached').heldBytes, 'the halves')
    clock.advance(3_600_000)
    for (const client of [half, value, stranger]) expect(await client.closed).toMatch(/maxSilenceMs/)
    expect(await idle.call('PING')).toBe('+PONG')
  })

  it.each(['redis', 'memcached'] as const)(
    'a %s client that does not read its replies is paused until it does',
    async (name) => {
      const server = await serveProtocols()
      const [other, deaf] = [await redisOf(server), await CLIENTS[name](server)]
      await other.call('SET', 'k', 'x'.repeat(50_000))
      deaf.socket.removeAllListeners('data').pause().write('get k\r\n'.repeat(1_500))
      await until(() => statusOf(server, name).heldBytes > 1_000_000, 'unread replies')
      for (let turn = 0; turn < 100; turn++) expect(await other.call('PING')).toBe('+PONG')
      expect(statusOf(server, name).heldBytes).toBeLessThan(10_000_000)
      expect(statusOf(server, name).commands.get).toBeLessThan(1_500)
      deaf.socket.resume()
      await until(() => deaf.socket.bytesRead > 75_000_000 && statusOf(server, name).heldBytes === 0, 'all replies')
    },
  )

  it('a listener enforces its limits on connections, memory, replies, transactions and remembered reads', async () => {
    const limits = { maxConnections: 2, maxBytesInAll: 30_000, maxCommandBytes: 50_000, maxReplyBytes: 2_000 }
    const flags = Object.entries(limits).map(([name, value]) => [`redis.limits.${name}`, String(value)])
    const server = await serveProtocols({
      ...Object.fromEntries(flags),
      'keyspace.maxReadBytes': '2000',
      'keyspace.merge': '*',
    })
    const [small, large] = [await redisOf(server), await redisOf(server)]
    expect(await (await redisOf(server)).call('AUTH', TOKENS.write)).toMatch(/maxConnections/)
    large.socket.write(encoded('ECHO', 'x'.repeat(40_000)).slice(0, -1))
    await large.closed
    expect(statusOf(server).errors).toEqual({ OVERLOADED: 3 })
    for (let key = 0; key < 9; key++)
      await Promise.all([small.call('SET', key, 'x'.repeat(900)), small.call('GET', key)])
    expect(server.status().protocols!.readBytes).toBeLessThan(2_000)
    expect(server.status().protocols!.evictedReads).toBeGreaterThan(0)
    expect(await small.call('MGET', 1, 1, 1)).toMatch(/maxReplyBytes/)
    expect(await small.call('WATCH', ...Array(200).fill('k'))).toMatch(/maxCommandBytes/)
    expect(await small.call('GET', 'k'.repeat(481))).toMatch(/at most 480/)
    small.socket.destroy()
    await until(() => server.status().protocols!.readBytes + statusOf(server).heldBytes === 0, 'free memory')
  })

  it('a command is parsed the same way however its bytes are split into chunks', () => {
    const { below, bytes } = seeded(1)
    const commands = Array.from({ length: 300 }, () => ['SET', Buffer.from(bytes(below(40))).toString('latin1')])
    let rest = Buffer.from(commands.map((words) => encoded(...words)).join(''), 'latin1')
    const [input, parser] = [new Input(), new Parser({ maxCommandBytes: 1_000 } as Caller)]
    const parsed: string[][] = []
    for (let size = 1; rest.length > 0; rest = rest.subarray(size), size = 1 + below(below(90))) {
      input.push(rest.subarray(0, size))
      for (let words = parser.next(input); words; words = parser.next(input)) parsed.push(words)
    }
    expect(parsed).toEqual(commands)
  })

  it('commands with random arguments never cause an internal error', async () => {
    const server = await serveProtocols()
    const [redis, memcached] = [await redisOf(server, TOKENS.admin), await memcachedOf(server, TOKENS.admin)]
    const binary = new RawClient(await portOf(server, 'memcached'))
    await binary.send({ opcode: 0x09, key: `token=${TOKENS.admin}@k` })
    const { below, bytes } = seeded(2)
    const hex = (count: number) => Buffer.from(bytes(count)).toString('hex')
    const pick = (all: readonly string[]) => all[below(all.length)]!
    const words =
      'k k x_LOCK 0 1 -1 99999999999999 __proto__ [ \\ \xff {"a":{}} EX get info match v c T1 N0 C1 M'.split(' ')
    const args = () => Array.from({ length: below(5) }, () => pick(words))
    for (let round = 0; round < runs(2_000); round++) {
      await redis.call(pick([...REDIS.keys()].filter((name) => name !== 'quit')), ...args())
      const [opcode, { extraBytes }] = [...OPERATIONS][below(OPERATIONS.size)]!
      if (![0x07, 0x17, 0x0a].includes(opcode))
        await binary.send({
          opcode,
          extras: hex(extraBytes[0]!),
          key: pick(['', 'k', 'x_LOCK']),
          value: pick(['', '1']),
        })
      await memcached.say([pick(['gats', 'incr', 'touch', 'delete', 'stats', 'mg', 'md', 'ma']), ...args()].join(' '))
    }
    expect(server.log.filter((line) => line.includes('unexpected'))).toEqual([])
    expect(Object.keys(statusOf(server).errors)).not.toContain('INVALID_OPTION')
  })
})

it('a write that waits for a quorum does not block other keys, and is answered before the server stops', async () => {
  const longTimeouts = { 'consistency.timeout': '1m', 'links.timeout': '5m', shutdownTimeout: '5m' }
  const { eu, links } = await serveRegions({ 'consistency.write': 'all', ...longTimeouts })
  const [client, idle] = [await redisOf(eu), await redisOf(eu)]
  for (const link of links) link.stall()
  const replies = Promise.all([client.call('SET', 'a', 1), client.call('SET', 'b', 1)])
  await until(() => eu.status().replica.sessions === 2, 'both writes')
  void eu.stop()
  await idle.closed
  for (const link of links) link.flow()
  expect(await replies).toEqual(['+OK', '+OK'])
})

it('the console and `sojourn activity` show commands, with their failures and durations', async () => {
  const server = await serveProtocols()
  const [redis, memcached] = [await redisOf(server), await memcachedOf(server)]
  await redis.call('SET', 'k', 'text')
  expect(await redis.call('SET', 'k', 'x'.repeat(530_000))).toMatch(/^-/)
  expect(await redis.call('INCR', 'k')).toMatch(/^-ERR/)
  await memcached.say('version')
  const calls = await until(async () => {
    const { samples } = (await (await server.ask('/activity')).json()) as Activity
    const sum = addUp([{}, ...samples.map((sample) => sample.calls)])
    return 'memcached version' in sum && sum
  }, 'a sample with the last command')
  expect(calls).toMatchObject({ 'redis set': { count: 2, errors: 1 }, 'redis incr': { count: 1, errors: 0 } })
  expect(Object.values(calls['redis set']!.seconds).reduce((sum, count) => sum + count)).toBe(2)
})

it('INFO reports keys and memory in the form that redis_exporter reads', async () => {
  const client = await redisOf(await serveProtocols())
  expect(await client.call('INFO', 'keyspace')).toBe('# Keyspace\r\n')
  await client.call('MSET', 'a', 1, 'b', 2)
  expect(await client.call('INFO')).toMatch(
    /^# Memory\r\nused_memory:[1-9]\d{6,}\r$.*^db0:keys=2,expires=2,avg_ttl=0\r$/ms,
  )
})

it('commands are counted in the metrics, and the manual lists every command', async () => {
  const server = await serveProtocols()
  const client = await redisOf(server)
  expect(await client.call('SADD', 'k', 1)).toBe("-ERR unknown command 'SADD', with args beginning with: 'k' '1' ")
  expect(await client.call('COMMAND')).toHaveLength(REDIS.size)
  const metrics = await (await server.ask('/metrics')).text()
  expect(metrics).toContain('sojourn_protocol_commands_total{listener="redis",command="unknown",region="eu"} 1')
  expect(metrics).toContain('sojourn_protocol_connections{listener="redis",region="eu"} 1')
  const page = await readFile(join(ROOT, 'packages/protocols/README.md'), 'utf8')
  const cells = page
    .slice(page.indexOf('## Commands'))
    .match(/^\|[^|]*/gm)!
    .join()
  const listed = [...cells.matchAll(/`(\w+)`/g)].map(([, name]) => name)
  expect(listed.sort()).toEqual([...[...REDIS.keys()].map((name) => name.toUpperCase()), ...MEMCACHED.keys()].sort())
})
