/** Sessions in Redis, each under a key of its own: connect-redis, @fastify/session, koa-session. */
import type { Clock } from '@sojourn/core/internal'
import { checkIdentityOr } from '@sojourn/net'
import type { Redis } from 'ioredis'
import { driver, type Foreign, hostOf, type ImportSource, unavailable } from './source.js'

/** Their values are in memory together. */
const KEYS_AT_ONCE = 200
/** So many keys are spread over more than one node of any cluster. */
const PROBES = 64

/** A range of slots, and its primary. */
type Range = readonly [first: number, last: number, host: string, port: number]

interface Server {
  readonly redis: Redis
  readonly failed: (error: unknown) => never
}

export const openRedis = async (address: string, prefix: string, clock: Clock): Promise<ImportSource> => {
  const { Redis } = await driver('ioredis', import('ioredis'))
  const opened: Redis[] = []
  const close = async () => {
    for (const redis of opened) redis.disconnect()
  }
  const connect = async (redis: Redis, name: string): Promise<Server> => {
    opened.push(redis)
    const failed = unavailable(`Redis at ${name}`)
    // Each call gets the error as well.
    let fault: unknown
    redis.on('error', (error) => {
      fault = error
    })
    await redis.connect().catch((error) => failed(fault ?? error))
    return { redis, failed }
  }
  try {
    const given = await connect(new Redis(address, { lazyConnect: true, retryStrategy: () => null }), hostOf(address))
    const ranges = await rangesOf(given, prefix)
    // A cluster may name its nodes by addresses that its certificate lacks.
    const tls = given.redis.options.tls && { checkServerIdentity: checkIdentityOr([given.redis.options.host!]) }
    const servers = ranges.length === 0 ? [given] : []
    for (const [name, node] of new Map(ranges.map(([, , host, port]) => [`${host}:${port}`, { host, port }])))
      servers.push(await connect(given.redis.duplicate({ ...node, ...(tls && { tls }) }), name))
    const sizes = await Promise.all(servers.map(({ redis, failed }) => redis.dbsize().catch(failed)))
    const all = async function* () {
      for (const server of servers) yield* read(server, prefix, clock)
      // A key may have moved to a node that was read before.
      if (ranges.length > 0 && String(await rangesOf(given, prefix)) !== String(ranges))
        given.failed(new Error('slots of the cluster have moved, so sessions may be missing. Import again'))
    }
    return { total: sizes.reduce((sum, size) => sum + size), sessions: all(), close }
  } catch (error) {
    await close()
    throw error
  }
}

/** Empty for a server that is not a node of a cluster. */
const rangesOf = async ({ redis, failed }: Server, prefix: string): Promise<Range[]> => {
  try {
    const slots = await redis.cluster('SLOTS')
    return slots
      .map(([first, last, primary]): Range => [first, last, primary![0] || redis.options.host!, primary![1]])
      .sort(([a], [b]) => a - b)
  } catch (error) {
    // A cluster may refuse the command, too.
    const probes = await Promise.allSettled(Array.from({ length: PROBES }, (_, at) => redis.pttl(`${prefix}${at}`)))
    return probes.some((probe) => 'reason' in probe && /^MOVED/.test(probe.reason.message)) ? failed(error) : []
  }
}

const read = async function* ({ redis, failed }: Server, prefix: string, clock: Clock): AsyncGenerator<Foreign> {
  const pattern = `${prefix.replace(/[*?[\]\\]/g, '\\$&')}*`
  let cursor = '0'
  do {
    const [next, keys] = await redis.scan(cursor, 'MATCH', pattern, 'COUNT', KEYS_AT_ONCE).catch(failed)
    cursor = next
    const calls = redis.pipeline()
    for (const key of keys) calls.get(key).pttl(key)
    const answers = (await calls.exec().catch(failed)) ?? []
    for (const [index, key] of keys.entries()) {
      const [error, data] = answers[2 * index]!
      const leftMs = Number(answers[2 * index + 1]![1])
      // A value of another type, such as a hash, is refused as data. A key that has expired meanwhile has no value.
      if (error !== null && !error.message.startsWith('WRONGTYPE')) failed(error)
      if (error === null && data === null) continue
      yield { id: key.slice(prefix.length), data, expiresAt: leftMs < 0 ? undefined : clock.now() + leftMs }
    }
  } while (cursor !== '0')
}
