/**
 * Sends each call to the *owner* of its shard: the process that runs it.
 *
 * A call to a local shard is performed at once. Any other call loops: it waits for earlier calls (`shard-order.ts`),
 * asks the owner, and after a refusal or a lost answer waits for the roster to change. A write whose answer was lost is
 * retried under the same id (`open-writes.ts`), so it is applied once.
 */
import type { Client } from '@sojourn/client'
import {
  asUncertain,
  type Call,
  type ErrorCode,
  isSojournError,
  type Member,
  OpenWork,
  pause,
  SHARD,
  SojournError,
  writeIdOf,
} from '@sojourn/core/internal'
import { firstKeyOf } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import { OwnShard } from '../shards/own-shard.js'
import type { Shards } from '../shards/shards.js'
import { idOfShard, OpenWrites, repeated } from './open-writes.js'
import type { Processes } from './processes.js'
import { type CallPosition, isBarrier, ShardOrder } from './shard-order.js'

/**
 * Asks one process about some shards.
 * @param owner undefined for this process
 * @returns the results of the shards that it runs, by their number
 */
export type AskOwner<T> = (owner: Member | undefined, shards: readonly number[]) => Promise<Record<number, T>>

/** Performs a call for a former shard in the region's new location. */
type Successors = (shard: number, call: Call) => unknown

type Owner = OwnShard | Client | Successors | undefined

/** A call that could not be answered synchronously. */
interface RoutedCall {
  readonly shard: number
  call: Call
  /** The call's position in the shard's order. Undefined if its order does not matter. */
  readonly position: CallPosition | undefined
  /** True after an attempt that may have been applied. */
  wasLost: boolean
}

const MOVED: readonly ErrorCode[] = [
  'SHARD_MOVED',
  'CLIENT_CLOSED',
  'CONNECTION_LOST',
  'REPLICA_CLOSED',
  'UNAVAILABLE',
  'STORE_FENCED',
]

/** True if the error means that a process did not answer, or no longer runs a shard. */
export const isMoved = (error: unknown): error is SojournError => isSojournError(error) && MOVED.includes(error.code)

export class Router {
  /** Unanswered calls that may still need another process. Calls with several steps are tracked as a whole. */
  readonly calls = new OpenWork()
  readonly #settings: RegionSettings
  readonly #shards: Shards
  readonly #processes: Processes
  readonly #orders: readonly ShardOrder[]
  readonly #writes: readonly OpenWrites[]
  /** Set when the region has moved. All calls then go there, in their order. */
  #successors: Successors | undefined
  #isClosed = false

  constructor(settings: RegionSettings, shards: Shards, processes: Processes) {
    this.#settings = settings
    this.#shards = shards
    this.#processes = processes
    this.#orders = Array.from({ length: shards.count }, () => new ShardOrder())
    this.#writes = this.#orders.map(
      (_, shard) => new OpenWrites(shards.member.id, () => idOfShard(shard, shards.count, settings.random)),
    )
  }

  /** Performs a call on one shard, after earlier calls about its sessions. May return or throw synchronously. */
  perform(shard: number, call: Call): unknown {
    if (call.declaration.gives === 'list') return this.#list(shard, call)
    // A call that waits for a session's lock (`turn`) must not delay the write of the lock's holder.
    if (call.name === 'count' || call.name === 'turn') return this.performUnordered(shard, call)
    const owner = this.#ownerOf(shard)
    if (owner === undefined || typeof owner === 'function' || !this.#orders[shard]!.isClear(owner, call))
      return this.#route(ordered(shard, call))
    if (!(owner instanceof OwnShard)) {
      const copy = call.name === 'get' ? owner.kept(call.args[0] as string, call.options) : undefined
      return copy ?? this.#route(ordered(shard, call))
    }
    const result = owner.perform(call)
    const mayBeRefused = result instanceof Promise && this.#shards.mayLose
    return mayBeRefused ? this.#route(ordered(shard, call), result) : result
  }

  /** Reserves a position for a call that needs a preparing step. @param ready resolves to the call to perform */
  async performLater(shard: number, call: Call, ready: Promise<Call>): Promise<unknown> {
    const routed = ordered(shard, call)
    const order = this.#orders[shard]!
    order.reserve(routed.position!)
    try {
      routed.call = await ready
    } catch (error) {
      order.leave(routed.position!)
      throw error
    }
    return this.#route(routed)
  }

  /** Performs a call that neither waits for other calls, nor makes them wait. */
  performUnordered(shard: number, call: Call): Promise<unknown> {
    return this.#route({ shard, call, position: undefined, wasLost: false })
  }

  /** Sends all calls to the new location. Call `Shards.notify` afterwards, to wake the waiting calls. */
  forward(successors: Successors): void {
    this.#successors = successors
    for (const order of this.#orders) order.confirm(successors)
  }

  get isForwarding(): boolean {
    return this.#successors !== undefined
  }

  get hasWaitingCalls(): boolean {
    return this.#orders.some(({ hasWaiting }) => hasWaiting)
  }

  /**
   * Sends one request to each owner of the given shards, and retries for shards that change their owner meanwhile.
   * @throws SHARD_MOVED if the region has moved, which may renumber its shards; UNAVAILABLE, and the errors of `ask`
   */
  async askOwners<T>(numbers: readonly number[], ask: AskOwner<T>, timeoutMs: number): Promise<ReadonlyMap<number, T>> {
    const until = this.#settings.clock.monotonic() + timeoutMs
    const results = new Map<number, T>()
    const askOne = async (group: readonly number[]) => {
      try {
        const answer = await ask(this.#shards.own(group[0]!) ? undefined : this.#shards.otherOwner(group[0]!), group)
        for (const shard of group) if (shard in answer) results.set(shard, answer[shard]!)
      } catch (error) {
        if (!isMoved(error)) throw error
      }
    }
    for (;;) {
      if (this.#successors)
        throw new SojournError('SHARD_MOVED', 'the region has moved meanwhile. Try again, at its present location')
      const { changes } = this.#shards
      await Promise.all(this.#byOwner(numbers.filter((shard) => !results.has(shard))).map(askOne))
      const moving = numbers.find((shard) => !results.has(shard))
      if (moving === undefined) return results
      await this.#nextOwner(moving, changes, until, timeoutMs)
    }
  }

  /** Groups shards by their owner, and leaves out those without one. */
  #byOwner(numbers: readonly number[]): number[][] {
    const groups = new Map<string, number[]>()
    for (const shard of numbers) {
      const id = (this.#shards.own(shard) ? this.#shards.member : this.#shards.otherOwner(shard))?.id
      if (id !== undefined) groups.set(id, [...(groups.get(id) ?? []), shard])
    }
    return [...groups.values()]
  }

  /** Waits for the open calls, each of which has a timeout. */
  async close(): Promise<void> {
    await this.calls.idle()
    this.#isClosed = true
  }

  #ownerOf(shard: number): Owner {
    if (this.#successors) {
      this.#orders[shard]!.confirm(this.#successors)
      return this.#successors
    }
    const own = this.#shards.own(shard)
    if (own === undefined) {
      const other = this.#isClosed ? undefined : this.#shards.otherOwner(shard)
      return other && this.#processes.sessionsAt(other)
    }
    if (!own.isOpen) return undefined
    this.#orders[shard]!.confirm(own)
    return own
  }

  async *#list(shard: number, call: Call): AsyncGenerator<unknown> {
    yield* (await this.performUnordered(shard, call)) as AsyncIterable<unknown>
  }

  /** Retries a call until an owner answers. @param first the result of an attempt that has already begun */
  async #route(routed: RoutedCall, first?: Promise<unknown>): Promise<unknown> {
    const { shard, position } = routed
    const { timeoutMs } = this.#settings
    const until = this.#settings.clock.monotonic() + timeoutMs
    const order = this.#orders[shard]!
    this.calls.enter()
    try {
      for (let attempt = first; ; attempt = undefined) {
        // Read before the attempt, so that no change is missed. Waiting in advance would cost every call a promise.
        const { changes } = this.#shards
        const owner = this.#ownerOf(shard)
        if (position && !order.admit(position, owner) && attempt === undefined) {
          await this.#awaitPosition(shard, position, until)
          continue
        }
        // Later calls wait behind a barrier until its owner is confirmed. A cheap read confirms the owner sooner.
        const isProbe = !attempt && position !== undefined && isBarrier(position.call) && !order.isSure
        try {
          if (attempt || owner) {
            const result = await (attempt ??
              (isProbe ? (owner as Client).isLive(firstKeyOf(shard, this.#shards.count)) : this.#send(routed, owner!)))
            this.#confirmOwner(routed, owner)
            if (isProbe) continue
            return result
          }
        } catch (error) {
          this.#prepareRepeat(routed, owner, error)
        }
        order.expectRetries()
        await this.#nextOwner(shard, changes, until, timeoutMs)
      }
    } catch (error) {
      throw routed.wasLost ? afterLoss(error) : error
    } finally {
      if (position) order.leave(position)
      this.#writes[shard]!.settle(routed.call)
      this.calls.leave()
    }
  }

  /** Waits for an earlier call. Calls about the same session have their own timeouts. @throws UNAVAILABLE */
  async #awaitPosition(shard: number, position: CallPosition, until: number): Promise<void> {
    const { timeoutMs } = this.#settings
    const order = this.#orders[shard]!
    const leftMs = until - this.#settings.clock.monotonic()
    if (leftMs <= 0 && (!order.isSure || order.hasBarrier)) throw this.#unavailable(shard, timeoutMs)
    const { over, end } = pause(this.#settings.clock, leftMs > 0 ? leftMs : timeoutMs)
    position.wake = end
    await over
  }

  #send(routed: RoutedCall, owner: NonNullable<Owner>): unknown {
    const { shard } = routed
    if (typeof owner === 'function') return begun(routed.call, owner(shard, routed.call))
    if (owner instanceof OwnShard) return begun(routed.call, owner.perform(routed.call))
    routed.call = this.#writes[shard]!.begin(routed.call)
    const { call } = routed
    if (call.declaration.about === 'one' || this.#shards.count === 1) return begun(call, call.atOnce(owner))
    // Calls on one connection take effect in order, so a barrier names its shard and shares the connection. Other calls
    // about many sessions name no shard, so each shard has its own connection for them.
    if (isBarrier(call) && owner.isRouting) return call.with({ [SHARD]: shard }).on(owner)
    return begun(call, call.on(this.#processes.sessionsAt(this.#shards.otherOwner(shard)!, shard)))
  }

  /** Records that an owner has answered, so that later calls need not wait for each other. */
  #confirmOwner({ shard, position }: RoutedCall, owner: Owner): void {
    if (position && owner === this.#ownerOf(shard)) this.#orders[shard]!.confirm(owner)
  }

  /** Prepares a retry after an error. @throws the error, unless the call had no effect or is safe to repeat */
  #prepareRepeat(routed: RoutedCall, owner: Owner, error: unknown): void {
    if (!isSojournError(error) || typeof owner === 'function') throw error
    const isUnmet = error.code === 'QUORUM_UNMET'
    if (isUnmet) this.#confirmOwner(routed, owner)
    if (!error.mayHaveApplied) {
      if (isMoved(error)) return
      throw error
    }
    const { declaration, options } = routed.call
    const isHarmless = declaration.repeat === 'freely' || declaration.repeat === 'anywhere'
    const mayRepeat = isHarmless
      ? !isUnmet || owner !== this.#ownerOf(routed.shard)
      : isMoved(error) && writeIdOf(options) !== undefined && (owner instanceof OwnShard || owner?.isRouting)
    if (!mayRepeat) throw error
    routed.wasLost = true
    routed.call = repeated(routed.call)
  }

  /** Waits for a change of the roster. @param changes `Shards.changes` before the failed attempt */
  #nextOwner(shard: number, changes: number, until: number, timeoutMs: number): Promise<void> | undefined {
    if (this.#successors) return undefined
    if (this.#isClosed) throw new SojournError('REPLICA_CLOSED', 'the region was closed')
    if (this.#settings.clock.monotonic() >= until) throw this.#unavailable(shard, timeoutMs)
    this.#shards.requestStep()
    return this.#shards.changed(changes)
  }

  #unavailable(shard: number, timeoutMs: number): SojournError {
    const owner = this.#shards.mayLose ? this.#shards.otherOwner(shard) : undefined
    if (owner)
      return new SojournError(
        'UNAVAILABLE',
        `the process at ${owner.address} runs shard ${shard}, but did not answer within ${timeoutMs} ms. If that address cannot be reached from here, set its processes.host or processes.advertise`,
      )
    const cause = this.#shards.errorOf(shard)
    const why = cause instanceof Error ? `: ${cause.message}` : ''
    return new SojournError('UNAVAILABLE', `no process ran shard ${shard} within ${timeoutMs} ms${why}`, { cause })
  }
}

const ordered = (shard: number, call: Call): RoutedCall => ({ shard, call, position: { call }, wasLost: false })

/** Marks the error of a write as uncertain, because an earlier attempt may have applied it. */
const afterLoss = (error: unknown): unknown => (isSojournError(error) ? asUncertain(error) : error)

const begun = (call: Call, result: unknown): unknown =>
  call.declaration.gives === 'list' ? beginList(result as AsyncIterable<unknown>) : result

/** Reads a list's first item now, so that a lost owner is noticed while the call can still be retried. */
export const beginList = async <T>(list: AsyncIterable<T>): Promise<AsyncIterable<T>> => {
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
