/** Sends the same random commands to Sojourn and to a real Redis or Memcached, and compares the replies. */
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import * as fc from 'fast-check'
import { describe, expect, it, onTestFinished } from 'vitest'
import { run } from '#support/processes/program.js'
import { type Flags, TOKENS } from '#support/regions/servers.js'
import { runs } from '#support/runs.js'
import { type Seeded, seeded } from '#support/seeded.js'
import {
  fieldsOf,
  memcachedOf,
  type Packet,
  packed,
  portOf,
  RawClient,
  type Reply,
  redisOf,
  serveProtocols,
} from '#support/services/protocols.js'
import { hasService, startService } from '#support/services/services.js'
import { compileGlob } from '../../../packages/protocols/src/keyspace/glob.js'

const SEED = fc.readConfigureGlobal().seed ?? Date.now()
const PIPELINE = 20
const FLAGS = { shards: '4' }
const MERGE = { 'keyspace.merge': '*' }
const POOL_SIZE = 3

const VALUES = [
  '',
  '0',
  '7',
  '-3',
  '007',
  'text',
  'a\r\nb',
  '\x00\xff\x80',
  '9223372036854775807',
  '[1]',
  '{}',
  '{"a":',
]
const OBJECTS = [
  '{"b":1,"a":{"c":[]}}',
  '{ "a": 1.0, "\xc3\xa9": "\\/" }',
  '{"__proto__":1}',
  '{"a":"\\ud800"}',
  '{"a":12345678901234567890}',
  '{"a":1,"7":[ 2 ],"a":{"b":10.0}}',
  '{"a":{"c":[],"d":"x"},"b":1.0}',
]

/** Times are multiples of 10,000 seconds, so that rounding hides the time that the test takes. */
const WORDS: { readonly [placeholder: string]: readonly string[] } = {
  KEY: ['a', 'b', 'ab', 'c\xff'],
  VALUE: [...VALUES, ...OBJECTS],
  FIELD: ['f', 'g', '', '__proto__', '___proto__', 'constructor', '\xfe/~'],
  NUMBER: ['1', '5', '-2', 'x', '1.5', '9223372036854775807'],
  SECONDS: ['10000', '20000', '30000', '0', '-1', 'x'],
  MILLIS: ['10000000', '20000000', '0'],
  MOMENT: ['1', String(Math.round(Date.now() / 1_000) + 40_000)],
  PATTERN: ['*', 'a*', '?', '*b', '[ab]*', '[^a]', '[c-a]?', '\\a', 'a*a', '**?b'],
}

/** Picks a template, and fills in its placeholders and alternatives. */
const draw = ({ below }: Seeded, templates: string): string[] => {
  const pick = (all: readonly string[]) => all[below(all.length)]!
  const words = pick(templates.split(';')).trim().split(' ')
  return words
    .map((word) => pick(word.split('|')))
    .filter(Boolean)
    .map((word) => pick(WORDS[word] ?? [word]))
}

const ORDERED = `GET KEY; GET KEY; MGET KEY KEY; STRLEN KEY; set KEY VALUE; SET KEY VALUE NX|xx| GET| KEEPTTL|XX||;
  SET KEY VALUE EX SECONDS NX|GET|KEEPTTL|EX||; SET KEY VALUE PX MILLIS; SETEX KEY SECONDS VALUE; PSETEX KEY MILLIS VALUE;
  SETNX|GETSET|APPEND KEY VALUE; MSET KEY VALUE KEY VALUE|; GETDEL KEY; GETEX KEY PERSIST|NX|; GETEX KEY EX 10000;
  INCR|DECR KEY; INCRBY|DECRBY KEY NUMBER; HSET|HMSET KEY FIELD VALUE FIELD VALUE|; HSET|HSETNX KEY FIELD VALUE;
  HGET|HEXISTS KEY FIELD; HMGET|HDEL KEY FIELD FIELD; HLEN KEY; HINCRBY KEY FIELD NUMBER; DEL|UNLINK KEY KEY|; DEL KEY;
  EXISTS KEY KEY; TYPE KEY; RENAME|RENAMENX KEY KEY; EXPIRE KEY SECONDS NX|XX|what||; PEXPIRE KEY MILLIS; EXPIREAT KEY MOMENT;
  EXPIRE KEY -5 GT|LT NX|XX|LT||; PERSIST KEY; PING|ECHO VALUE|; GET|HSET|NOSUCH KEY| KEY|; UNWATCH`
const UNORDERED = 'HGETALL|HKEYS|HVALS KEY; TTL KEY; TTL KEY'
const OTHERS = `${UNORDERED}; SELECT 0|1|16|x; EXEC|DISCARD;
  CLIENT GETNAME|nosuch; CLIENT SETNAME KEY; HELLO 4|x; SCAN x|0 COUNT 0|x|`

const redisCommands = (random: Seeded): string[][] => {
  const kind = random.below(10)
  if (kind > 0) return [draw(random, kind > 2 ? ORDERED : OTHERS)]
  return ['WATCH KEY', 'MULTI', 'DEL KEY', ORDERED, `${ORDERED}; MULTI; WATCH KEY`, ORDERED, 'EXEC|EXEC|DISCARD'].map(
    (each) => draw(random, each),
  )
}

const rounded = (seconds: string) => String(Math.round(Number(seconds) / 10_000))

const comparable = ([name]: string[], reply: Reply): Reply => {
  if (name === 'TTL') return String(reply).replace(/\d{3,}/, rounded)
  if (!Array.isArray(reply)) return reply
  return name === 'HGETALL' ? [fieldsOf(reply)] : /HKEYS|HVALS/.test(name!) ? reply.toSorted() : reply
}

/** Opens pairs of connections to Sojourn and to Redis. Each call goes to both, and asserts equal replies. */
const openPool = async (redisUrl: string, flags: Flags) => {
  const server = await serveProtocols({ ...FLAGS, ...flags })
  const history: string[] = []
  const connections = Array.from({ length: POOL_SIZE }, async (_, at) => {
    const pair = [await redisOf(server), new RawClient(Number(new URL(redisUrl).port))]
    return async (...words: string[]) => {
      const [ours, theirs] = await Promise.all(pair.map(async (each) => comparable(words, await each.call(...words))))
      history.push(`#${at} ${JSON.stringify(words)}`)
      expect(ours, history.slice(-20).join('\n')).toEqual(theirs)
      return theirs
    }
  })
  return Promise.all(connections)
}

/** The commands that a request may send after its read. A logout deletes the key, empties it or removes a field. */
const ENDINGS: readonly ((session: object, random: Seeded) => string[][])[] = [
  () => [],
  () => [['EXPIRE', 'KEY', '10000']],
  () => [['DEL', 'KEY']],
  () => [['SETEX', 'KEY', '10000', '']],
  (session) => [['SETEX', 'KEY', '10000', JSON.stringify({ ...session, user: undefined })]],
  (session, { below }) => [['SETEX', 'KEY', '10000', JSON.stringify({ ...session, user: { id: below(2) } })]],
  (session, { below }) => [['SETEX', 'KEY', '10000', JSON.stringify({ ...session, views: below(3) })]],
  (session) => [
    ['DEL', 'KEY'],
    ['SETEX', 'KEY', '10000', JSON.stringify({ ...session, user: undefined })],
  ],
]

describe.skipIf(!(await hasService('redis')))('comparison with Redis', () => {
  it('Sojourn replies exactly as Redis does for glob patterns in KEYS', async () => {
    await using service = await startService('redis')
    const redis = new RawClient(Number(new URL(service.url).port))
    await redis.call('MSET', ...WORDS.KEY!.flatMap((key) => [key, 1]))
    for (const pattern of WORDS.PATTERN!)
      expect(WORDS.KEY!.filter(compileGlob(pattern)).sort(), pattern).toEqual(
        ((await redis.call('KEYS', pattern)) as string[]).sort(),
      )
  })

  it(`Sojourn replies exactly as Redis does for commands on several connections (SOJOURN_SEED=${SEED})`, async () => {
    await using service = await startService('redis')
    const pool = await openPool(service.url, {})
    const random = seeded(SEED)
    for (let round = 0; round < runs(3_000); round++) {
      const call = pool[random.below(POOL_SIZE)]!
      const batch = random.below(10) > 0 ? [`${ORDERED}; ${UNORDERED}`] : ['MULTI', 'DEL KEY', ORDERED, ORDERED, 'EXEC']
      for (const templates of batch) await call(...draw(random, templates))
    }
  })

  it.each([
    ['each command on any connection of a pool', 'sess:', {}],
    ['each on one connection, as in PHP', 'PHPREDIS_SESSION:', {}],
    ['each on one connection, with merged keys', 'sess:', MERGE],
  ])(
    `Sojourn replies exactly as Redis does for whole requests with logouts, %s (SOJOURN_SEED=${SEED})`,
    async (kind, prefix, flags) => {
      await using service = await startService('redis')
      const pool = await openPool(service.url, flags)
      const random = seeded(SEED)
      const any = () => pool[random.below(POOL_SIZE)]!
      for (let round = 0; round < runs(1_500); round++) {
        const [key, first] = [prefix + random.below(2), any()]
        const session = JSON.parse(String((await first('GET', key)) || '{}'))
        for (const [name, , ...args] of ENDINGS[random.below(ENDINGS.length)]!(session, random))
          await (kind.includes('pool') ? any() : first)(name!, key, ...args)
      }
    },
  )

  it.each([
    [2, {}],
    [3, MERGE],
  ])(
    `Sojourn replies exactly as Redis does for pipelines in RESP%i, with %j (SOJOURN_SEED=${SEED})`,
    async (version, flags) => {
      await using service = await startService('redis')
      const clients = [
        await redisOf(await serveProtocols({ ...FLAGS, ...flags }), TOKENS.admin),
        new RawClient(Number(new URL(service.url).port)),
      ]
      for (const client of clients) await client.call('HELLO', version)
      const random = seeded(SEED + version)
      for (let round = 0; round < runs(30); round++) {
        const commands = Array.from({ length: PIPELINE }, () => redisCommands(random)).flat()
        const [ours, theirs] = clients.map((client) =>
          Promise.all(
            commands.map(async (words) => [JSON.stringify(words), comparable(words, await client.call(...words))]),
          ),
        )
        expect(await ours).toEqual(await theirs)
      }
    },
  )
})

/** Memcached pads a number that gets shorter, so counters have their own key, which only arithmetic reads. */
const MEMCACHED = `get KEY KEY|; gets KEY; gat|gats 10000|0 KEY; set|add|replace|append|prepend KEY 0|5|4294967295 0|10000|-1 LENGTH noreply||;
  set KEY 0 20000 LENGTH; cas KEY 1 0 LENGTH CAS|999999999; delete KEY 0|noreply|5||; touch KEY SECONDS; incr|decr n 1|50|x|18446744073709551615;
  delete n; mg KEY v| f| s| t| k| Oab| q|; mg KEY T10000 v; mg YQ== b v; ms AAE= LENGTH b; mg AAE= b k v; mg KEY v v|!; ms KEY LENGTH T10000| F3| MS|ME|MR|MA|MP| k| q|;
  ms KEY LENGTH C999999999; md KEY C999999999|| k| q|; ma n N0| J9| D4| MD|MI| v| t|; nosuch; get; verbosity 0|noreply|; version now|noreply|`

/** Opcodes with their extras in hex. `n` is the counter, and the others take a key. */
const BINARY = `00|09|0c|0d KEY; 1c|1d|1e|23|24 KEY 00002710|00000000; 04|14 KEY|n; 0e|0f|19|1a KEY VALUE;
  01|02|03|11|12|13 KEY 0000000500002710|ffffffff00000000 VALUE; 01 KEY 0000000000000000 VALUE;
  05|06|15|16 n|n|n|text 0000000000000007000000000000006400000000|ffffffffffffffff0000000000000001ffffffff; 50`

const drawPacket = (random: Seeded): Packet => {
  const [opcode, key = '', ...rest] = draw(random, BINARY)
  const hasExtras = !/0e|0f|19|1a/.test(opcode!)
  const [extras = '', value = ''] = hasExtras ? rest : ['', ...rest]
  return { opcode: Number.parseInt(opcode!, 16), opaque: random.below(1_000), key, extras, value }
}

describe.skipIf(!(await hasService('memcached')))('comparison with Memcached', () => {
  it(`Sojourn replies exactly as Memcached does in the text and meta protocols (SOJOURN_SEED=${SEED})`, async () => {
    await using service = await startService('memcached')
    const clients = [await memcachedOf(await serveProtocols(FLAGS)), new RawClient(Number(new URL(service.url).port))]
    const random = seeded(SEED)
    for (let round = 0; round < runs(1_000); round++) {
      const [words, [value = '']] = [draw(random, MEMCACHED), draw(random, 'VALUE')]
      const line = words.join(' ').replace('LENGTH', String(value.length))
      const [ours, theirs] = clients.map(async (client) => {
        const cas = words.includes('CAS') ? /\d+/.exec(await client.say(`mg ${words[1]} c`))?.[0] : undefined
        const reply = await client.say(line.replace('CAS', cas ?? '1'), ...(words.includes('LENGTH') ? [value] : []))
        return reply
          .replace(/^(VALUE \S+ \d+ \d+) \d+/, '$1 CAS')
          .replace(/(?<= t)\d+/, rounded)
          .replace(/^VERSION .*/, 'VERSION')
      })
      expect(await ours, `round ${round}: ${line}`).toBe(await theirs)
    }
  })

  it(`Sojourn replies exactly as Memcached does in the binary protocol (SOJOURN_SEED=${SEED})`, async () => {
    await using service = await startService('memcached')
    const server = await serveProtocols({ ...FLAGS, 'memcached.dangerouslyAllowAnyone': 'true' })
    const clients = [await portOf(server, 'memcached'), Number(new URL(service.url).port)].map(
      (to) => new RawClient(to),
    )
    for (const client of clients) await client.send({ opcode: 0x01, key: 'text', extras: '0'.repeat(16), value: 'x' })
    const random = seeded(SEED)
    for (let round = 0; round < runs(2_000); round++) {
      const packet = drawPacket(random)
      const cas = packet.key === 'n' ? 'none' : ['right', 'wrong', 'none', 'none'][random.below(4)]
      const [ours, theirs] = clients.map(async (client) => {
        const [item] = cas === 'right' ? await client.send({ opcode: 0x00, key: packet.key || 'a' }) : []
        const responses = await client.send({ ...packet, cas: cas === 'wrong' ? 999_999_999n : (item?.cas ?? 0n) })
        return responses.map((response) => ({ ...response, cas: response.cas !== 0n }))
      })
      expect(await ours, `round ${round}: ${JSON.stringify(packet)}, CAS ${cas}`).toEqual(await theirs)
    }
  })

  it('Sojourn replies exactly as Memcached does in the memccapable suite, run with an admin token', async () => {
    const port = await portOf(await serveProtocols(), 'memcached')
    const token = TOKENS.admin
    const logins = {
      '-a': `set auth 0 0 ${token.length + 2} noreply\r\nx ${token}\r\n`,
      '-b': packed({ opcode: 0x09, key: `token=${token}@missing` }),
    }
    for (const [protocol, login] of Object.entries(logins)) {
      const relay = createServer({ noDelay: true }, (near) => {
        const far = connect({ port, host: '127.0.0.1', noDelay: true })
        far.write(login, 'latin1')
        for (const socket of [near, far]) socket.on('error', () => {})
        near.pipe(far).pipe(near)
      }).listen(0, '127.0.0.1')
      onTestFinished(() => void relay.close())
      await once(relay, 'listening')
      const address = ['-h', '127.0.0.1', '-p', String((relay.address() as AddressInfo).port)]
      const { stdout, stderr } = await run('memccapable', [...address, '-t', '60', protocol])
      expect(stdout + stderr).toContain('All tests passed')
    }
  })
})
