/** Sends each call to the process that runs the shard of its session. */
import {
  CALLS,
  type Call,
  type CallName,
  type Clock,
  isSojournError,
  type MaybePromise,
  perform,
  type ReadOptions,
  SojournError,
} from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import type { Shards } from '../shards/shards.js'
import type { Processes } from './processes.js'
import { type OrderedCall, type Owner, ShardOrder } from './shard-order.js'

export interface RouterOptions {
  readonly shards: Shards
  readonly processes: Processes
  readonly clock: Clock
  /** How long a call waits for an owner. */
  readonly timeoutMs: number
}

export class Router {
  readonly #options: RouterOptions
  readonly #orders: readonly ShardOrder[]
  /** Unanswered calls that may still need another process. */
  #calls = 0
  #idle = () => {}
  #isClosed = false

  constructor(options: RouterOptions) {
    this.#options = options
    this.#orders = Array.from({ length: options.shards.count }, () => new ShardOrder())
  }

  /**
   * Makes a call on one shard.
   * @param args called if another process runs the shard
   * @param call makes it if this process runs the shard. Default: by its name
   */
  perform(
    shard: number,
    name: CallName,
    args: () => readonly unknown[],
    call = (replica: Replica): unknown => perform(replica, name, args()),
  ): MaybePromise<unknown> {
    const { shards } = this.#options
    const own = shards.own(shard)
    const owner = this.#ownerOf(shard, own)
    if (!this.#orders[shard]!.isClear(owner, name, args)) return this.#route(shard, name, args())
    if (own === undefined) return this.#kept(shard, name, args) ?? this.#route(shard, name, args())
    if (owner === undefined) return this.#route(shard, name, args())
    const result = own.run(name, args, call)
    return result instanceof Promise && shards.mayLose ? this.#route(shard, name, args(), result) : result
  }

  #ownerOf(shard: number, own = this.#options.shards.own(shard)): Owner {
    if (own === undefined) return this.#options.shards.otherOwner(shard)?.id
    if (!own.isOpen) return undefined
    this.#orders[shard]!.confirm(own)
    return own
  }

  /** An owner has made a call. */
  #heard(shard: number, owner: Owner): void {
    if (owner === this.#ownerOf(shard)) this.#orders[shard]!.confirm(owner)
  }

  /** The copy of a session that another process has granted to this one. */
  #kept(shard: number, name: CallName, args: () => readonly unknown[]): unknown {
    const { shards, processes } = this.#options
    const owner = name === 'get' ? shards.otherOwner(shard) : undefined
    return owner && processes.sessionsAt(owner).kept(...(args() as [string, ReadOptions?]))
  }

  /** Lists sessions of one shard. */
  async *list<T>(shard: number, name: CallName, args: readonly unknown[]): AsyncGenerator<T> {
    const list = (await this.#route(shard, name, args)) as AsyncIterable<T>
    yield* list
  }

  /**
   * Repeats a call that was not made, because its shard moved, until another process runs the shard.
   * @param first the result of the first attempt, if there was one
   */
  async #route(shard: number, name: CallName, args: readonly unknown[], first?: Promise<unknown>): Promise<unknown> {
    const { shards, clock, timeoutMs } = this.#options
    const until = clock.monotonic() + timeoutMs
    const order = this.#orders[shard]!
    const call: OrderedCall = { name, args, key: undefined }
    this.#calls++
    try {
      for (let attempt = first; ; attempt = undefined) {
        // Nearly every call succeeds at once, so none waits for a change in advance.
        const { changes } = shards
        const owner = this.#ownerOf(shard)
        if (!order.admit(call, owner) && attempt === undefined) {
          await order.turn(call)
          if (!order.isSure && clock.monotonic() >= until) throw this.#unavailable(shard)
          continue
        }
        try {
          const made = attempt ? { result: attempt } : this.#make(shard, name, args)
          if (made) {
            const result = await made.result
            this.#heard(shard, owner)
            return result
          }
        } catch (error) {
          if (isSojournError(error, 'QUORUM_UNMET')) this.#heard(shard, owner)
          if (!mayRepeat(error, CALLS[name])) throw error
        }
        order.doubt()
        if (this.#isClosed) throw new SojournError('REPLICA_CLOSED', 'the region was closed')
        if (clock.monotonic() >= until) throw this.#unavailable(shard)
        shards.poke()
        await shards.changed(changes)
      }
    } finally {
      order.leave(call)
      this.#answered()
    }
  }

  /** Counts a call of several steps as open between its steps, too. */
  track(result: unknown): unknown {
    if (!(result instanceof Promise)) return result
    this.#calls++
    return result.finally(() => this.#answered())
  }

  #answered(): void {
    if (--this.#calls === 0) this.#idle()
  }

  /** Waits for the open calls, each of which has a timeout. */
  async close(): Promise<void> {
    if (this.#calls > 0)
      await new Promise<void>((resolve) => {
        this.#idle = resolve
      })
    this.#isClosed = true
  }

  /** Undefined while no process runs the shard. */
  #make(shard: number, name: CallName, args: readonly unknown[]): { readonly result: unknown } | undefined {
    const { shards, processes } = this.#options
    const own = shards.own(shard)
    if (own) return own.isOpen ? { result: begun(name, own.perform(name, args)) } : undefined
    const owner = shards.otherOwner(shard)
    if (owner === undefined || this.#isClosed) return undefined
    // Only these need a connection for each shard, because they do not name a session. With one shard, all calls share
    // a connection, and so take effect in their order.
    const sessions = processes.sessionsAt(owner, CALLS[name].about === 'many' && shards.count > 1 ? shard : undefined)
    return { result: begun(name, perform(sessions, name, args)) }
  }

  #unavailable(shard: number): SojournError {
    const { shards, timeoutMs } = this.#options
    const owner = shards.mayLose ? shards.otherOwner(shard) : undefined
    if (owner)
      return new SojournError(
        'UNAVAILABLE',
        `the process at ${owner.address} runs shard ${shard}, but did not answer within ${timeoutMs} ms. If that address cannot be reached from here, set its processes.host or processes.advertise`,
      )
    const cause = shards.errorOf(shard)
    const why = cause instanceof Error ? `: ${cause.message}` : ''
    return new SojournError('UNAVAILABLE', `no process ran shard ${shard} within ${timeoutMs} ms${why}`, { cause })
  }
}

/** Reads the first item of a list, so that an owner that has left is noticed while another one can still be asked. */
const begun = (name: CallName, result: unknown): unknown =>
  CALLS[name].gives === 'list' ? beginList(result as AsyncIterable<unknown>) : result

const beginList = async (list: AsyncIterable<unknown>): Promise<AsyncIterable<unknown>> => {
  const iterator = list[Symbol.asyncIterator]()
  const first = await iterator.next()
  return (async function* () {
    try {
      for (let next = first; !next.done; next = await iterator.next()) yield next.value
    } finally {
      await iterator.return?.()
    }
  })()
}

/** True if the call was not made, or may be made twice. */
const mayRepeat = (error: unknown, { changes, repeat }: Call): boolean => {
  if (!isSojournError(error)) return false
  if (error.mayHaveApplied) return repeat === 'freely' || repeat === 'anywhere'
  return (
    ['SHARD_MOVED', 'CLIENT_CLOSED', 'UNAVAILABLE', 'STORE_FENCED'].includes(error.code) ||
    (!changes && error.code === 'CONNECTION_LOST')
  )
}
