/**
 * The import source for Redis, where connect-redis, @fastify/session and koa-session keep one key per session. It scans
 * the keys with the prefix, on every primary if the server is a cluster.
 */
import { allSettled, systemClock } from '@sojourn/core/internal'
import { sentinelAccess } from '@sojourn/engines/redis'
import { checkIdentityOr } from '@sojourn/net'
import type { Redis } from 'ioredis'
import { type ForeignSession, hostOf, type ImportSource, loadDriver, rethrowAsUnavailable } from './source.js'

/** The number of keys per SCAN. Their values are in memory together. */
const BATCH_SIZE = 200
/** The number of keys read to detect a cluster. With this many, some almost surely belong to another node. */
const PROBE_KEY_COUNT = 64

/** A range of cluster slots, and the address of its primary. */
type SlotRange = readonly [first: number, last: number, host: string, port: number]

interface RedisNode {
  readonly redis: Redis
  readonly onError: (error: unknown) => never
}

const SENTINEL_TIMEOUT_MS = 5_000

/** Returns a client that has not connected yet. An address with `?sentinel=` is read as a region's location is. */
const clientFor = (Driver: typeof Redis, address: string): Redis => {
  const options = { lazyConnect: true, retryStrategy: () => null }
  if (!/[?&]sentinel/.test(address)) return new Driver(address, options)
  const location = sentinelAccess.parseLocation(address)
  const { user: username, password, database: db, hosts } = location
  return new Driver({
    ...options,
    username,
    password,
    db,
    ...sentinelAccess.sentinelOptions(location, hosts, SENTINEL_TIMEOUT_MS),
  })
}

export const openRedis = async (address: string, prefix: string): Promise<ImportSource> => {
  const { Redis } = await loadDriver('ioredis', import('ioredis'))
  const connections: Redis[] = []
  const close = async () => {
    for (const redis of connections) redis.disconnect()
  }
  const connect = async (redis: Redis, name: string): Promise<RedisNode> => {
    connections.push(redis)
    const onError = rethrowAsUnavailable(`Redis at ${name}`)
    // Keep the error of this event, because `connect` may reject with a less specific one.
    let lastError: unknown
    redis.on('error', (error) => {
      lastError = error
    })
    await redis.connect().catch((error) => {
      const fault = sentinelAccess.sentinelFault(error.message)
      onError(fault ? new Error(fault.reason) : (lastError ?? error))
    })
    // If its own SELECT is refused, the driver only emits an error, and goes on in database 0.
    if (redis.options.db) await redis.select(redis.options.db).catch(onError)
    return { redis, onError }
  }
  try {
    const seed = await connect(clientFor(Redis, address), hostOf(address))
    const ranges = await fetchSlotRanges(seed, prefix)
    // A cluster may announce addresses that its certificate lacks, so also accept the host name that was given.
    const tls = seed.redis.options.tls && { checkServerIdentity: checkIdentityOr([seed.redis.options.host!]) }
    const servers = ranges.length === 0 ? [seed] : []
    // Connect once to each primary, although a primary may serve several slot ranges.
    for (const [name, node] of new Map(ranges.map(([, , host, port]) => [`${host}:${port}`, { host, port }])))
      servers.push(await connect(seed.redis.duplicate({ ...node, ...(tls && { tls }) }), name))
    const sizes = await Promise.all(servers.map(({ redis, onError }) => redis.dbsize().catch(onError)))
    const readAllServers = async function* () {
      for (const server of servers) yield* readSessions(server, prefix)
      // If slots have moved, a key may have gone to a node that was already scanned.
      if (ranges.length > 0 && String(await fetchSlotRanges(seed, prefix)) !== String(ranges))
        seed.onError(new Error('slots of the cluster have moved, so sessions may be missing. Import again'))
    }
    return { name: prefix, total: sizes.reduce((sum, size) => sum + size), sessions: readAllServers(), close }
  } catch (error) {
    await close()
    throw error
  }
}

/** Returns the slot ranges of the cluster, or an empty list for a standalone server. */
const fetchSlotRanges = async ({ redis, onError }: RedisNode, prefix: string): Promise<SlotRange[]> => {
  try {
    const slots = await redis.cluster('SLOTS')
    return slots
      .map(([first, last, primary]): SlotRange => [first, last, primary![0] || redis.options.host!, primary![1]])
      .sort(([a], [b]) => a - b)
  } catch (error) {
    // A cluster may refuse the command too, so probe for redirects before assuming a standalone server.
    const probes = await allSettled(
      Array.from({ length: PROBE_KEY_COUNT }, (_, index) => redis.pttl(`${prefix}${index}`)),
    )
    return probes.some((probe) => 'reason' in probe && /^MOVED/.test(probe.reason.message)) ? onError(error) : []
  }
}

const readSessions = async function* ({ redis, onError }: RedisNode, prefix: string): AsyncGenerator<ForeignSession> {
  const pattern = `${prefix.replace(/[*?[\]\\]/g, '\\$&')}*`
  let cursor = '0'
  do {
    const [next, keys] = await redis.scan(cursor, 'MATCH', pattern, 'COUNT', BATCH_SIZE).catch(onError)
    cursor = next
    const pipeline = redis.pipeline()
    for (const key of keys) pipeline.get(key).pttl(key)
    // Each key has two replies, `[error, result]` each: its value, then its remaining lifetime.
    const replies = (await pipeline.exec().catch(onError)) ?? []
    for (const [index, key] of keys.entries()) {
      const [error, data] = replies[2 * index]!
      const remainingMs = Number(replies[2 * index + 1]![1])
      // A value of another type, such as a hash, is reported later as invalid data. An expired key is skipped.
      if (error !== null && !error.message.startsWith('WRONGTYPE')) onError(error)
      if (error === null && data === null) continue
      const expiresAt = remainingMs < 0 ? undefined : systemClock.now() + remainingMs
      yield { id: key.slice(prefix.length), data, expiresAt }
    }
  } while (cursor !== '0')
}
