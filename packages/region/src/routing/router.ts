/**
 * Sends each call to the *owner* of its shard: the process that runs it. A call to a local shard is performed at once,
 * and a read may be answered from the cache. Any other call goes through the loop in `#route`:
 *
 * 1. Wait for earlier calls about the same session (`shard-order.ts`), and send the call to the current owner.
 * 2. If that process is gone or has lost the shard, wait until the *roster* (the list of owners) changes, and retry.
 *    A write is retried under the same id (`open-writes.ts`), so it is applied only once.
 * 3. Give up when `patience.ts` says so.
 */
import type { Client } from '@sojourn/client'
import {
  asUncertain,
  BATCH,
  type Call,
  type ErrorCode,
  isSojournError,
  type Member,
  pause,
  SHARD,
  SojournError,
  Task,
  WorkCounter,
  writeIdOf,
} from '@sojourn/core/internal'
import { firstKeyOf } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import { OwnShard } from '../shards/own-shard.js'
import type { Shards } from '../shards/shards.js'
import { idOfShard, markAsRetry, OpenWrites } from './open-writes.js'
import { Patience } from './patience.js'
import type { Processes } from './processes.js'
import { type CallPosition, isBarrier, ShardOrder } from './shard-order.js'

/**
 * Asks one process about some shards.
 * @param owner undefined for this process
 * @returns the results of the shards that it runs, by their number
 */
export type AskOwner<T> = (owner: Member | undefined, shards: readonly number[]) => Promise<Record<number, T>>

/** After the region has moved: performs a call in the new location. `shard` is the shard's number in the old one. */
type Forwarder = (shard: number, call: Call) => unknown

/** A shard in this process, the client of another process, or the region's new location. Undefined without an owner. */
type CallTarget = OwnShard | Client | Forwarder | undefined

interface RoutedCall {
  readonly shard: number
  call: Call
  /** The call's position in the shard's order. Undefined if its order does not matter. */
  readonly position: CallPosition | undefined
  /** True after an attempt that may have been applied. */
  mayHaveApplied: boolean
  /** True while an owner has the call. */
  isSent?: boolean
  /** True once the caller has its error, so that no further attempt may begin. */
  isAbandoned?: boolean
}

/** How often open calls are checked for an outage. */
const OUTAGE_POLL_MS = 100

const OWNER_GONE_CODES: readonly ErrorCode[] = [
  'SHARD_MOVED',
  'CLIENT_CLOSED',
  'CONNECTION_LOST',
  'REPLICA_CLOSED',
  'UNAVAILABLE',
  'STORE_FENCED',
]

/** True if the error means that a process did not answer, or no longer runs a shard. */
export const isOwnerGone = (error: unknown): error is SojournError =>
  isSojournError(error) && OWNER_GONE_CODES.includes(error.code)

export class Router {
  /** Counts the unanswered calls, so that `close` can wait for them. A call with several steps counts as a whole. */
  readonly calls = new WorkCounter()
  readonly patience: Patience
  readonly #settings: RegionSettings
  readonly #shards: Shards
  readonly #processes: Processes
  readonly #orderByShard: readonly ShardOrder[]
  readonly #writesByShard: readonly OpenWrites[]
  /** Set when the region has moved. All calls then go there, in their order. */
  #forwarder: Forwarder | undefined
  /** The open calls, oldest first. */
  readonly #watched = new Map<RoutedCall, { readonly startedAt: number; readonly reject: (error: unknown) => void }>()
  /** The open calls that have had to wait for an owner. Those that were sent at once count toward their client's limit. */
  readonly #waiting = new Set<RoutedCall>()
  readonly #watchdog: Task
  #isClosed = false

  constructor(settings: RegionSettings, shards: Shards, processes: Processes) {
    this.#settings = settings
    this.#shards = shards
    this.#processes = processes
    this.patience = new Patience(settings, shards, processes)
    this.#watchdog = new Task(settings.clock)
    this.#orderByShard = Array.from(
      { length: shards.count },
      (_, shard) => new ShardOrder(`${shards.member.id} ${shard}`),
    )
    this.#writesByShard = this.#orderByShard.map(
      (_, shard) =>
        new OpenWrites(shards.member.id, (otherId) => idOfShard(shard, shards.count, settings.random, otherId)),
    )
  }

  /** Performs a call on one shard, after earlier calls about its sessions. May return or throw synchronously. */
  perform(shard: number, call: Call): unknown {
    if (call.declaration.returns === 'list') return this.#list(shard, call)
    // A call that waits for a session's lock (`turn`) must not delay the write of the lock's holder.
    if (call.name === 'count' || call.name === 'turn') return this.performUnordered(shard, call)
    const owner = this.#ownerOf(shard)
    if (owner === undefined || typeof owner === 'function' || !this.#orderByShard[shard]!.canSendNow(owner, call))
      return this.#route(toOrderedCall(shard, call))
    if (!(owner instanceof OwnShard)) {
      const cachedSession = call.name === 'get' ? owner.kept(call.args[0] as string, call.options) : undefined
      return cachedSession ?? this.#route(toOrderedCall(shard, call))
    }
    const result = owner.perform(call)
    // A lease can expire during an asynchronous call, which must then be retried at the next owner.
    const mayLoseLease = result instanceof Promise && this.#shards.hasExpiringLeases
    return mayLoseLease ? this.#route(toOrderedCall(shard, call), result) : result
  }

  /** Holds a call's place in the order while it is being prepared. @param prepared resolves to the call to perform */
  async performLater(shard: number, call: Call, prepared: Promise<Call>): Promise<unknown> {
    const routed = toOrderedCall(shard, call)
    const order = this.#orderByShard[shard]!
    order.reserve(routed.position!)
    try {
      routed.call = await prepared
    } catch (error) {
      order.leave(routed.position!)
      throw error
    }
    return this.#route(routed)
  }

  /** Performs a call that neither waits for other calls, nor makes them wait. */
  performUnordered(shard: number, call: Call): Promise<unknown> {
    return this.#route({ shard, call, position: undefined, mayHaveApplied: false })
  }

  /** Sends all calls to the new location. Call `Shards.notify` afterwards, to wake the waiting calls. */
  forward(forwarder: Forwarder): void {
    this.#forwarder = forwarder
    for (const order of this.#orderByShard) order.confirm(forwarder)
  }

  get isForwarding(): boolean {
    return this.#forwarder !== undefined
  }

  /** The number of calls that count toward `processes.maxWaiting`. */
  get waitingCount(): number {
    return this.#waiting.size
  }

  get hasWaitingCalls(): boolean {
    return this.#orderByShard.some(({ hasWaiting }) => hasWaiting)
  }

  /**
   * Sends one request to each owner of the given shards, and retries for shards that change their owner meanwhile.
   * @throws SHARD_MOVED if the region has moved, which may renumber its shards; UNAVAILABLE, and the errors of `ask`
   */
  async askOwners<T>(numbers: readonly number[], ask: AskOwner<T>, timeoutMs: number): Promise<ReadonlyMap<number, T>> {
    const startedAt = this.#settings.clock.monotonic()
    const results = new Map<number, T>()
    const askOwnerOf = async (group: readonly number[]) => {
      try {
        const answer = await ask(this.#shards.own(group[0]!) ? undefined : this.#shards.otherOwner(group[0]!), group)
        for (const shard of group) if (shard in answer) results.set(shard, answer[shard]!)
      } catch (error) {
        if (!isOwnerGone(error)) throw error
      }
    }
    for (;;) {
      if (this.#forwarder)
        throw new SojournError('SHARD_MOVED', 'the region has moved meanwhile. Try again, at its present location')
      const { changeCount } = this.#shards
      await Promise.all(this.#byOwner(numbers.filter((shard) => !results.has(shard))).map(askOwnerOf))
      const unanswered = numbers.find((shard) => !results.has(shard))
      if (unanswered === undefined) return results
      const limitMs = timeoutMs === 0 ? 0 : timeoutMs + this.#shards.leaseLength.extraMs
      await this.#waitForNextOwner(unanswered, changeCount, startedAt, limitMs)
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

  #ownerOf(shard: number): CallTarget {
    if (this.#forwarder) {
      this.#orderByShard[shard]!.confirm(this.#forwarder)
      return this.#forwarder
    }
    const own = this.#shards.own(shard)
    if (own === undefined) {
      const other = this.#isClosed ? undefined : this.#shards.otherOwner(shard)
      return other && this.#processes.mayCall(other.id) ? this.#processes.clientFor(other) : undefined
    }
    if (!own.isOpen) return undefined
    this.#orderByShard[shard]!.confirm(own)
    return own
  }

  async *#list(shard: number, call: Call): AsyncGenerator<unknown> {
    yield* (await this.performUnordered(shard, call)) as AsyncIterable<unknown>
  }

  /** Performs a call wherever its shard runs. @param firstAttempt the result of an attempt that has already begun */
  #route(routed: RoutedCall, firstAttempt?: Promise<unknown>): Promise<unknown> {
    const startedAt = this.#settings.clock.monotonic()
    this.calls.enter()
    return new Promise((resolve, reject) => {
      this.#watched.set(routed, { startedAt, reject })
      if (!this.#watchdog.timer) this.#watch()
      this.#retry(routed, startedAt, firstAttempt).then(resolve, reject)
    })
  }

  #watch(): void {
    const { clock } = this.#settings
    const dueAt = clock.monotonic() + OUTAGE_POLL_MS
    this.#watchdog.after(OUTAGE_POLL_MS, () => {
      // After a stall of this process, the answers may be waiting in its sockets.
      if (clock.monotonic() - dueAt < OUTAGE_POLL_MS) this.#abandonStuckCalls()
      if (this.#watched.size > 0) this.#watch()
    })
  }

  /**
   * Fails the late calls whose database or owner is silent, or whose request has gone. An attempt that is under way goes
   * on, and keeps its place in the order.
   *
   * The read of an aborted request gets the usual timeout first, because its handler may still have work to do: a browser
   * does not wait for the answer to a logout.
   */
  #abandonStuckCalls(): void {
    const { patience } = this
    const now = this.#settings.clock.monotonic()
    for (const [routed, { startedAt, reject }] of this.#watched) {
      const { shard, call } = routed
      if (this.#forwarder || now - startedAt < patience.minMs) break
      const isAborted = call.isAborted?.() === true
      const limitMs = isAborted ? patience.minMs : patience.msFor(shard)
      if (now - startedAt < limitMs || !(patience.isStuck(shard, limitMs) || (isAborted && !routed.isSent))) continue
      const error = patience.errorFor(shard, limitMs)
      reject(routed.mayHaveApplied || (routed.isSent && call.declaration.changes) ? asUncertain(error) : error)
      routed.isAbandoned = true
      routed.position?.wake?.()
      this.#watched.delete(routed)
      this.calls.leave()
    }
  }

  /** Retries a call until an owner answers. */
  async #retry(routed: RoutedCall, startedAt: number, firstAttempt?: Promise<unknown>): Promise<unknown> {
    const { shard, position } = routed
    const order = this.#orderByShard[shard]!
    try {
      for (let attempt = firstAttempt; !routed.isAbandoned; attempt = undefined) {
        // Read before the attempt, so that no change is missed. Waiting in advance would cost every call a promise.
        const { changeCount } = this.#shards
        const owner = this.#ownerOf(shard)
        if (position && !order.admit(position, owner) && attempt === undefined) {
          await this.#waitForEarlierCalls(routed, position, startedAt)
          continue
        }
        // A call that ends many sessions (a barrier) blocks all later calls until the owner is confirmed by an answer.
        // Such a call is slow, so a cheap read goes first as a probe.
        const isProbe = !attempt && position !== undefined && isBarrier(position.call) && !order.hasConfirmedOwner
        try {
          if (attempt || (owner && !isUnreachable(owner))) {
            routed.isSent = !isProbe
            const result = await (attempt ??
              (isProbe ? (owner as Client).isLive(firstKeyOf(shard, this.#shards.count)) : this.#send(routed, owner!)))
            this.#confirmOwner(routed, owner)
            // A call without an effect is repeated if the owner took it after refusing an earlier write.
            if (isProbe || (position && order.hasOvertaken(position) && !(position.call.declaration.changes && result)))
              continue
            return result
          }
        } catch (error) {
          this.#prepareRetry(routed, owner, error)
        } finally {
          routed.isSent = false
        }
        if (position) position.mustRetry = position.call.declaration.changes
        order.expectRetries()
        this.#enterWaiting(routed)
        await this.#waitForNextOwner(shard, changeCount, startedAt, this.patience.msFor(shard))
      }
      return undefined
    } catch (error) {
      throw routed.mayHaveApplied && isSojournError(error) ? asUncertain(error) : error
    } finally {
      if (position) order.leave(position)
      this.#writesByShard[shard]!.markAnswered(routed.call)
      this.#watched.delete(routed)
      this.#waiting.delete(routed)
      if (!routed.isAbandoned) this.calls.leave()
    }
  }

  /** Fails when its time is up, unless only calls to a confirmed owner are ahead. Those have their own timeouts. */
  async #waitForEarlierCalls(routed: RoutedCall, position: CallPosition, startedAt: number): Promise<void> {
    const { clock, timeoutMs } = this.#settings
    const order = this.#orderByShard[routed.shard]!
    const limitMs = this.patience.msFor(routed.shard)
    const remainingMs = startedAt + limitMs - clock.monotonic()
    if (remainingMs <= 0 && (!order.hasConfirmedOwner || order.hasBarrier))
      throw this.patience.errorFor(routed.shard, limitMs)
    if (!order.hasConfirmedOwner) this.#enterWaiting(routed)
    const { over, end } = pause(clock, remainingMs > 0 ? remainingMs : timeoutMs)
    position.wake = end
    await over
  }

  #send(routed: RoutedCall, owner: NonNullable<CallTarget>): unknown {
    const { shard } = routed
    if (typeof owner === 'function') return prefetchIfList(routed.call, owner(shard, routed.call))
    if (owner instanceof OwnShard) return prefetchIfList(routed.call, owner.perform(routed.call))
    routed.call = this.#writesByShard[shard]!.assignWriteId(routed.call)
    const batch = routed.position && this.#orderByShard[shard]!.batch
    const call =
      batch && routed.call.declaration.options.rules.size > 0 ? routed.call.with({ [BATCH]: batch }) : routed.call
    if (call.declaration.about === 'one' || this.#shards.count === 1) return prefetchIfList(call, call.atOnce(owner))
    // Calls on one connection take effect in order, so a barrier uses the owner's usual connection and names its shard.
    // Other calls about many sessions cannot name a shard, so they use a connection that is bound to it.
    if (isBarrier(call) && owner.isRouting) return call.with({ [SHARD]: shard }).on(owner)
    return prefetchIfList(call, call.on(this.#processes.clientFor(this.#shards.otherOwner(shard)!, shard)))
  }

  /** Records that an owner has answered, so that later calls need not wait for each other. */
  #confirmOwner({ shard, position }: RoutedCall, owner: CallTarget): void {
    if (position && owner === this.#ownerOf(shard)) this.#orderByShard[shard]!.confirm(owner)
  }

  /** Prepares a retry after an error. @throws the error, unless the call had no effect or is safe to repeat */
  #prepareRetry(routed: RoutedCall, owner: CallTarget, error: unknown): void {
    if (!isSojournError(error) || typeof owner === 'function') throw error
    if (error.code === 'UNAVAILABLE') this.#processes.contacts?.doubt(this.#shards.otherOwner(routed.shard)?.id ?? '')
    if (error.code === 'QUORUM_UNMET') this.#confirmOwner(routed, owner)
    if (!error.mayHaveApplied) {
      if (isOwnerGone(error)) return
      throw error
    }
    const { declaration, options } = routed.call
    const isIdempotent = declaration.repeat === 'freely' || declaration.repeat === 'anywhere'
    // An owner that stays may have applied later calls, so a write is retried only at the next. Most need a write id.
    const mayRetry = isIdempotent
      ? isOwnerGone(error) || !declaration.changes || owner !== this.#ownerOf(routed.shard)
      : isOwnerGone(error) && writeIdOf(options) !== undefined && (owner instanceof OwnShard || owner?.isRouting)
    if (!mayRetry) throw error
    routed.mayHaveApplied = true
    routed.call = markAsRetry(routed.call)
  }

  /** Counts a call that has no owner to go to. @throws OVERLOADED, unless the call may have been applied already */
  #enterWaiting(routed: RoutedCall): void {
    const limit = this.#settings.processes.maxWaiting
    if (this.#waiting.size >= limit && !this.#waiting.has(routed) && !routed.mayHaveApplied)
      throw new SojournError(
        'OVERLOADED',
        `${limit} calls wait for the processes that run their shards (processes.maxWaiting). Check health()`,
        { limit },
      )
    this.#waiting.add(routed)
  }

  /**
   * Waits for a change of the roster.
   * @param changes `Shards.changeCount` before the failed attempt
   * @param limitMs how long the call may wait in all, from the monotonic time `startedAt`
   */
  #waitForNextOwner(shard: number, changes: number, startedAt: number, limitMs: number): Promise<void> | undefined {
    if (this.#forwarder) return undefined
    if (this.#isClosed) throw new SojournError('REPLICA_CLOSED', 'the region was closed')
    if (this.#settings.clock.monotonic() - startedAt >= limitMs) throw this.patience.errorFor(shard, limitMs)
    // A blocked owner keeps its shards of a directory. Its connection tells when it answers again, or has died.
    if (this.#shards.hasExpiringLeases || !this.patience.isStuck(shard, 0)) this.#shards.requestStep()
    return this.#shards.nextChange(changes)
  }
}

/** True for the client of a process that accepts no connection. An attempt would only cost the encoding of the call. */
const isUnreachable = (owner: NonNullable<CallTarget>): boolean => 'isUnreachable' in owner && owner.isUnreachable

const toOrderedCall = (shard: number, call: Call): RoutedCall => ({
  shard,
  call,
  position: { call, mustRetry: false },
  mayHaveApplied: false,
})

const prefetchIfList = (call: Call, result: unknown): unknown =>
  call.declaration.returns === 'list' ? prefetchFirst(result as AsyncIterable<unknown>) : result

/** Reads a list's first item now, so that a lost owner is noticed while the call can still be retried. */
export const prefetchFirst = async <T>(list: AsyncIterable<T>): Promise<AsyncIterable<T>> => {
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
