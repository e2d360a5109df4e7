/**
 * Routes script calls to a Redis primary, or to the primaries of a cluster. A region has few hash tags, so it learns
 * each tag's node from the first MOVED reply, and needs no slot table.
 */
import { type DatabaseHost, hostsText } from '../shared/address.js'
import { failure, isTransientFailure } from '../shared/failure.js'
import { firstReady } from '../shared/first-ready.js'
import { groupBy } from '../shared/group-by.js'
import type { DatabaseSession } from '../shared/reconnecting-connection.js'
import { type ConnectionOptions, RedisConnection, type ScriptCall } from './connection.js'

/** Nodes can redirect to each other for a moment after a failover. */
const MAX_REDIRECTIONS = 4

/** The last known node of each hash tag. */
export type Routes = Map<ScriptCall['tag'], DatabaseHost>

export class RedisSession implements DatabaseSession {
  readonly #options: ConnectionOptions
  readonly #known: Routes
  readonly #first: Promise<RedisConnection>
  readonly #byAddress = new Map<string, Promise<RedisConnection>>()
  readonly #byTag = new Map<ScriptCall['tag'], Promise<RedisConnection>>()
  #isOpen = true

  private constructor(first: RedisConnection, options: ConnectionOptions, known: Routes) {
    this.#options = options
    this.#known = known
    this.#first = Promise.resolve(first)
    this.#byAddress.set(hostsText([first.host]), this.#first)
  }

  /** @param known outlives the session, so that the cluster is still found when the nodes in the URL are down */
  static async open(options: ConnectionOptions, known: Routes): Promise<RedisSession> {
    const hosts = new Map([...options.location.hosts, ...known.values()].map((host) => [hostsText([host]), host]))
    const attempts = [...hosts.values()].map((host) => () => RedisConnection.open(host, options))
    return new RedisSession(await firstReady(options.clock, attempts, isTransientFailure), options, known)
  }

  /** Returns the results in the order of the calls. @throws STORE_FAILED */
  async run<T>(calls: readonly ScriptCall[]): Promise<T[]> {
    const results = new Map<ScriptCall, unknown>()
    try {
      for (let round = 0; results.size < calls.length; round++) {
        if (round > MAX_REDIRECTIONS) throw failure('Redis Cluster', 'the nodes redirect to each other', true)
        await this.#round(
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

  /** Sends each call to its last known node. A redirected call gets no result, and is sent again in the next round. */
  async #round(calls: readonly ScriptCall[], results: Map<ScriptCall, unknown>): Promise<void> {
    const groups = groupBy(calls, ({ tag }) => this.#byTag.get(tag) ?? this.#first)
    await Promise.all(
      [...groups].map(async ([connection, group]) => {
        for (const [at, reply] of (await (await connection).run(group)).entries())
          if ('result' in reply) results.set(group[at]!, reply.result)
          else this.#redirect(group[at]!.tag, reply.movedTo)
      }),
    )
  }

  #redirect(tag: ScriptCall['tag'], host: DatabaseHost): void {
    if (!this.#isOpen) return
    const address = hostsText([host])
    const connection = this.#byAddress.get(address) ?? RedisConnection.open(host, this.#options)
    connection.catch(() => this.abort())
    this.#byAddress.set(address, connection)
    this.#byTag.set(tag, connection)
    this.#known.set(tag, host)
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  end(): Promise<void> {
    return this.#close('end')
  }

  abort(): void {
    void this.#close('abort')
  }

  async #close(how: 'end' | 'abort'): Promise<void> {
    this.#isOpen = false
    await Promise.allSettled([...this.#byAddress.values()].map(async (connection) => (await connection)[how]()))
  }
}
