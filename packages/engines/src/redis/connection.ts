/**
 * A connection to one Redis server. It checks that the server is safe for sessions (a primary that does not evict
 * them), runs the engine's Lua scripts, and converts driver errors to STORE_FAILED.
 *
 * The engine does not use the cluster client of ioredis, which repeats commands unseen. Fencing must know of each
 * attempt, and `WAIT` must use the connection of the write.
 */
import { blameClockOf, isSojournError, type SojournError, warnOnce } from '@sojourn/core/internal'
import type { Redis } from 'ioredis'
import { type DatabaseHost, formatHosts } from '../shared/address.js'
import { codeOf, NETWORK_ERROR, storeError, throwMissingDriver } from '../shared/failure.js'
import type { DatabaseSession, DriverOptions } from '../shared/reconnecting-connection.js'
import { Connector } from './connector.js'
import { parseMemoryInfo } from './info.js'
import type { RedisLocation } from './location.js'
import type { Script } from './scripts.js'
import { ignoreSubscriptionErrors, sentinelFault, sentinelLookupFault, sentinelOptions } from './sentinel.js'

export type RedisDriver = typeof Redis

/** Imports the optional driver. @throws INVALID_OPTION if it is not installed */
export const loadDriver = async (): Promise<RedisDriver> =>
  (await import('ioredis').catch(throwMissingDriver('redis', 'ioredis', '5 or 6'))).default.default

export type ConnectionOptions = DriverOptions<RedisDriver, RedisLocation>

export interface ScriptCall {
  readonly script: Script
  /** The hash tag of the script's keys, which keeps them on one cluster node: a shard number, or 'region'. */
  readonly tag: number | 'region'
  readonly values: readonly (string | number | Buffer)[]
  /** Shards whose key `ends` follows the script's own keys. A cluster refuses that: see {@link isCrossSlot}. */
  readonly endsOf?: readonly number[]
}

/** The result of a script, or a redirection to the cluster node that has its keys. */
export type ScriptReply = { readonly result: unknown } | { readonly movedTo: DatabaseHost }

/** How long the WAIT command may block a connection before the write is retried. */
const WAIT_MS = 1_000

/** Errors worth a retry: the server is starting, busy or failing over, or the keys are moving to another node. */
const TRANSIENT =
  /\b(LOADING|BUSY|READONLY|MASTERDOWN|CLUSTERDOWN|TRYAGAIN|ASK|NOREPLICAS|UNBLOCKED)\b|Connection is closed|Stream isn't writeable|max number of clients|with replica instances/

export const FULL_ADVICE = 'the memory of the server is full. Raise its maxmemory'

const ADVICE: readonly (readonly [RegExp, string])[] = [
  [/WRONGPASS|NOAUTH/, 'the password is wrong or missing. Check the location'],
  [
    /NOPERM|can't (run|access)/,
    'the user lacks a right. Allow +@scripting +@hash +@sortedset +@connection +info +time on the keys with the prefix',
  ],
  [/\bOOM\b/, FULL_ADVICE],
  [/WRONGTYPE/, 'another program uses keys with this prefix. Set ?prefix='],
  [/unknown command .eval/i, 'Sojourn needs Lua scripts. Allow EVAL and EVALSHA'],
  [/unknown command .wait/i, 'this service has no WAIT. Remove ?wait='],
]

/** True if a cluster has refused a script, without running it, because its keys have several hash tags. */
export const isCrossSlot = (error: unknown): boolean =>
  isSojournError(error) && /CROSS.?SLOT|same (hash )?slot/i.test(error.message)

/** Warns if a primary has no replica to spare. @param info the server's reply to INFO */
export const warnIfWaitNeedsAll = (wait: number, info: string): void => {
  const replicas = Number(/^connected_slaves:(\d+)/m.exec(info)?.[1])
  if (wait > 0 && replicas <= wait && /^role:master/m.test(info))
    warnOnce(
      'SOJOURN_REDIS_WAIT',
      `?wait=${wait} needs every replica of Redis (connected: ${replicas}), so the region stops while any node is down, also after a failover. Add a replica, or lower ?wait=`,
    )
}

export class RedisConnection implements DatabaseSession {
  readonly host: DatabaseHost
  /** The server's memory at the time when the connection opened. */
  memory = parseMemoryInfo('')
  readonly #client: Redis
  readonly #name: string
  readonly #location: RedisLocation
  /** Why the connection failed. The driver only emits that cause, and rejects its calls with a generic error. */
  #connectionError: unknown
  #isAborted = false

  private constructor(host: DatabaseHost, { driver, location, limits }: ConnectionOptions) {
    this.host = host
    this.#name = `Redis ${location.sentinel ? 'behind the sentinel ' : ''}at ${formatHosts([host])}`
    this.#location = location
    this.#client = new driver({
      ...host,
      username: location.user,
      password: location.password,
      tls: location.tls(host.host),
      connectTimeout: limits.connectTimeoutMs,
      protocol: 2,
      // Allow both IPv4 and IPv6.
      family: 0,
      // The engine reconnects and retries by itself, because it must know about every attempt.
      ...{ lazyConnect: true, retryStrategy: null, enableOfflineQueue: false, enableReadyCheck: false },
      ...(!location.sentinel && { Connector }),
      ...(location.sentinel && {
        ...sentinelOptions(location, [host], limits.connectTimeoutMs),
        // Leave the primary as soon as the sentinel announces another, because it accepts writes for some more seconds.
        failoverDetector: true,
        disconnectTimeout: 0,
      }),
    })
    this.#client.on('error', (error) => {
      this.#connectionError ??= error
    })
  }

  /** @throws STORE_FAILED if the server is unreachable or unsuitable, such as a replica outside a cluster */
  static async open(host: DatabaseHost, options: ConnectionOptions): Promise<RedisConnection> {
    const connection = new RedisConnection(host, options)
    const clock = blameClockOf(options.clock)
    const { connectTimeoutMs } = options.limits
    const lookupFault = options.location.sentinel && (await sentinelLookupFault(host, clock, connectTimeoutMs))
    if (lookupFault) throw storeError(connection.#name, lookupFault, true)
    const timer = clock.after(connectTimeoutMs, () => connection.abort())
    try {
      await connection.#connectAndCheck()
      return connection
    } catch (error) {
      connection.abort()
      throw connection.#translateError(error)
    } finally {
      timer.cancel()
    }
  }

  async #connectAndCheck(): Promise<void> {
    await this.#client.connect()
    ignoreSubscriptionErrors(this.#client)
    // An idle connection must not keep the process alive. Pending calls do that with their timers.
    this.#client.stream.unref()
    // INFO is used because managed services forbid CONFIG.
    const info = await this.#client.info()
    if (/^redis_mode:sentinel/m.test(info))
      throw storeError(this.#name, 'is a sentinel. Add the name of its primary, as in ?sentinel=mymaster')
    if (/^role:slave/m.test(info) && !/^cluster_enabled:1/m.test(info))
      throw storeError(this.#name, 'is a replica', true)
    // The volatile-… policies are safe: they never evict keys without an expiry, and the engine sets none.
    const policy = /^maxmemory_policy:(allkeys\S*)/m.exec(info)?.[1]
    if (policy !== undefined)
      throw storeError(
        this.#name,
        `maxmemory-policy is ${policy}, so a full server would delete whole shards. Set maxmemory-policy to noeviction`,
      )
    this.memory = parseMemoryInfo(info)
    warnIfWaitNeedsAll(this.#location.wait, info)
    if (this.#location.database !== 0) await this.#client.select(this.#location.database)
  }

  /** Pipelines the scripts, and then waits once for the replicas if the URL has `?wait=`. @throws STORE_FAILED */
  async run(calls: readonly ScriptCall[]): Promise<ScriptReply[]> {
    const { wait } = this.#location
    try {
      this.#client.stream.cork()
      const pendingReplies = calls.map((call) => this.#evaluate(call))
      this.#client.stream.uncork()
      const replies = await Promise.all(pendingReplies)
      if (wait > 0 && calls.some(({ script }, index) => script.writes && 'result' in replies[index]!)) {
        const replicas = await this.#client.wait(wait, WAIT_MS)
        if (replicas < wait)
          throw storeError(this.#name, `${replicas} replicas have the write, and ?wait= asks for ${wait}`, true)
      }
      return replies
    } catch (error) {
      throw this.#translateError(error)
    }
  }

  /** Runs a script by its hash, and sends its text only if the server has not cached it. */
  async #evaluate(call: ScriptCall, isCached = true): Promise<ScriptReply> {
    const { script, tag, values, endsOf = [] } = call
    const keyOf = (keyTag: ScriptCall['tag'], name: string) => `${this.#location.prefix}{${keyTag}}:${name}`
    const keys = [...script.keys.map((name) => keyOf(tag, name)), ...endsOf.map((shard) => keyOf(shard, 'ends'))]
    try {
      const commandArguments = [isCached ? script.sha : script.text, keys.length, ...keys, ...values]
      return { result: await this.#client.callBuffer(isCached ? 'evalsha' : 'eval', commandArguments) }
    } catch (error) {
      const { message } = error as Error
      if (isCached && message.startsWith('NOSCRIPT')) return this.#evaluate(call, false)
      const [, host, port] = /^MOVED \d+ (.*):(\d+)$/.exec(message) ?? []
      if (port === undefined) throw error
      return { movedTo: { host: host || this.host.host, port: Number(port) } }
    }
  }

  #translateError(thrown: unknown): SojournError {
    if (isSojournError(thrown)) return thrown
    const error = (this.#connectionError ?? thrown) as Error
    const fault = sentinelFault(error.message)
    if (fault) return storeError(this.#name, fault.reason, fault.isTransient)
    // Strip the arguments that the server quotes for an unknown command, because they contain data.
    const message = error.message.replace(/, with args.*/s, '') || codeOf(error)
    const isTransient = TRANSIENT.test(message) || NETWORK_ERROR.test(codeOf(error))
    return storeError(this.#name, message, isTransient, ADVICE.find(([pattern]) => pattern.test(message))?.[1])
  }

  get isOpen(): boolean {
    return this.#client.status === 'ready'
  }

  async end(): Promise<void> {
    await this.#client.quit().catch(() => {})
    this.abort()
  }

  abort(): void {
    this.#client.stream?.destroy()
    // This also closes the connection to the sentinel.
    if (this.#location.sentinel && !this.#isAborted) this.#client.disconnect()
    this.#isAborted = true
  }
}
