/**
 * Routes script calls to a Redis primary, or to the primaries of a cluster. A region has only one hash tag per shard,
 * so this class learns each tag's node from the first MOVED reply, and needs no slot table.
 */
import { allSettled } from '@sojourn/core/internal'
import { type DatabaseHost, formatHosts } from '../shared/address.js'
import { isTransientFailure, storeError } from '../shared/failure.js'
import { connectToFirstReady } from '../shared/first-ready.js'
import type { DatabaseSession } from '../shared/reconnecting-connection.js'
import { type ConnectionOptions, RedisConnection, type ScriptCall } from './connection.js'

/** Nodes can redirect to each other for a moment after a failover. */
const MAX_REDIRECTIONS = 4

/** The last known node of each hash tag. */
export type Routes = Map<ScriptCall['tag'], DatabaseHost>

export class RedisSession implements DatabaseSession {
  isOpen = true
  readonly #options: ConnectionOptions
  readonly #routes: Routes
  /** The first connection that opened. It gets the calls of all tags that have not been redirected. */
  readonly #seedConnection: Promise<RedisConnection>
  readonly #connectionsByAddress = new Map<string, Promise<RedisConnection>>()
  readonly #connectionsByTag = new Map<ScriptCall['tag'], Promise<RedisConnection>>()

  private constructor(seed: RedisConnection, options: ConnectionOptions, routes: Routes) {
    this.#options = options
    this.#routes = routes
    this.#seedConnection = Promise.resolve(seed)
    this.#connectionsByAddress.set(formatHosts([seed.host]), this.#seedConnection)
  }

  /** @param routes outlives the session, so that the cluster is still found when the nodes in the URL are down */
  static async open(options: ConnectionOptions, routes: Routes): Promise<RedisSession> {
    const hosts = new Map([...options.location.hosts, ...routes.values()].map((host) => [formatHosts([host]), host]))
    const attempts = [...hosts.values()].map((host) => () => RedisConnection.open(host, options))
    return new RedisSession(await connectToFirstReady(options.clock, attempts), options, routes)
  }

  /** Returns the results in the order of the calls. @throws STORE_FAILED */
  async run<T>(calls: readonly ScriptCall[]): Promise<T[]> {
    const results = new Map<ScriptCall, unknown>()
    try {
      for (let round = 0; results.size < calls.length; round++) {
        if (round > MAX_REDIRECTIONS) throw storeError('Redis Cluster', 'the nodes redirect to each other', true)
        await this.#sendRound(
          calls.filter((call) => !results.has(call)),
          results,
        )
      }
    } catch (error) {
      // Closing makes the retry open a new session, which looks for the primaries again.
      if (isTransientFailure(error)) this.abort()
      throw error
    }
    return calls.map((call) => results.get(call) as T)
  }

  /** Returns the connection to the last known node of a hash tag. */
  connectionFor(tag: ScriptCall['tag']): Promise<RedisConnection> {
    return this.#connectionsByTag.get(tag) ?? this.#seedConnection
  }

  /** Sends each call to its last known node. A redirected call gets no result, and is sent again in the next round. */
  async #sendRound(calls: readonly ScriptCall[], results: Map<ScriptCall, unknown>): Promise<void> {
    const groups = Map.groupBy(calls, ({ tag }) => this.connectionFor(tag))
    await Promise.all(
      [...groups].map(async ([connection, group]) => {
        for (const [index, reply] of (await (await connection).run(group)).entries())
          if ('result' in reply) results.set(group[index]!, reply.result)
          else this.#redirect(group[index]!.tag, reply.movedTo)
      }),
    )
  }

  #redirect(tag: ScriptCall['tag'], host: DatabaseHost): void {
    if (!this.isOpen) return
    const address = formatHosts([host])
    const connection = this.#connectionsByAddress.get(address) ?? RedisConnection.open(host, this.#options)
    connection.catch(() => this.abort())
    this.#connectionsByAddress.set(address, connection)
    this.#connectionsByTag.set(tag, connection)
    this.#routes.set(tag, host)
  }

  end(): Promise<void> {
    return this.#close('end')
  }

  abort(): void {
    void this.#close('abort')
  }

  async #close(method: 'end' | 'abort'): Promise<void> {
    this.isOpen = false
    await allSettled([...this.#connectionsByAddress.values()].map(async (connection) => (await connection)[method]()))
  }
}
