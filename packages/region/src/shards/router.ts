/**
 * Sends each call to the *owner* of its shard, which is the process that runs it (ADR 25).
 *
 * A call to a shard of this process takes a short cut in {@link Router.route}, and is performed at once.
 *
 * For all others, one request to the owner would not be enough: a shard changes its owner whenever a process starts,
 * stops or crashes, and the app must not notice. So they go through the loop in `#retry`:
 *
 * 1. Wait for earlier calls about the same session ({@link ShardOrder}), and send the call to the current owner.
 * 2. If that process is gone or has lost the shard, wait until the *roster* (the list of owners) changes, and retry. A
 *    write is retried under the same id (`open-writes.ts`), so it is applied only once.
 * 3. Give up when `timeout-policy.ts` says so.
 */
import { type Client, sessionQueueError } from '@sojourn/client'
import {
  asUncertain,
  blameClockOf,
  type Call,
  type Clock,
  FOR_PREVIOUS_RELEASE,
  isLackOfData,
  isLogout,
  isSojournError,
  isThenable,
  type Linked,
  LinkedList,
  MAX_PATIENCE_MS,
  pause,
  type SessionKey,
  SojournError,
  Task,
  WorkCounter,
} from '@sojourn/core/internal'
import { firstKeyOf } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import { idOfShard, markAsRetry, OpenWrites } from './open-writes.js'
import { OwnShard } from './own-shard.js'
import type { Processes } from './processes.js'
import { chooseRetry } from './retry-choice.js'
import type { Shards } from './shards.js'
import { TimeoutPolicy } from './timeout-policy.js'

/** Performs a call in the region's new location, after a move. `shard` is the shard's number in the old location. */
type Forwarder = (shard: number, call: Call) => unknown

/**
 * The place to which a call goes: a shard in this process, the client of another process, or the region's new location.
 * Undefined while the shard has no owner.
 */
type CallTarget = OwnShard | Client | Forwarder | undefined

/** A call that is in the loop of retries, from its start until its answer. */
class RoutedCall implements Linked<RoutedCall> {
  readonly shard: number
  /** Replaced by a copy when the call gets a write id, or is marked as a retry. */
  call: Call
  /** The call's position in the shard's order. Undefined if its order does not matter. */
  readonly position: CallPosition | undefined
  /** When the loop has begun, on {@link Router.clock}. */
  startedAt = 0
  /** Fails the call for its caller. */
  reject: ((error: unknown) => void) | undefined
  /** True after an attempt that may have been applied. */
  mayHaveApplied = false
  /** True while an owner has the call. */
  isSent = false
  /** True once it has had to wait for an owner or an earlier call. */
  hasWaited = false
  /** True once the caller has its error, so that no further attempt may begin. */
  isAbandoned = false
  older: RoutedCall | undefined
  newer: RoutedCall | undefined

  constructor(shard: number, call: Call, isOrdered = true) {
    this.shard = shard
    this.call = call
    this.position = isOrdered
      ? { call, rank: undefined, mustRetry: false, wake: undefined, older: undefined, newer: undefined }
      : undefined
  }
}

/** How often the watchdog looks for calls that hang on a silent database or owner. */
const OUTAGE_POLL_MS = 100

export class Router {
  /** Counts the unanswered calls, so that `close` can wait for them. A call with several steps counts as a whole. */
  readonly calls = new WorkCounter()
  readonly timeoutPolicy: TimeoutPolicy
  /** Measures how long a call has waited. It leaves out the time in which this process was blocked. */
  readonly clock: Clock
  readonly #settings: RegionSettings
  readonly #shards: Shards
  readonly #processes: Processes
  readonly #orderByShard: readonly ShardOrder[]
  readonly #writesByShard: readonly OpenWrites[]
  /** Set when the region has moved. All calls then go there, in their order. */
  #forwarder: Forwarder | undefined
  /** The calls in the loop of retries, oldest first. The watchdog fails them through `reject`. */
  readonly #watched = new LinkedList<RoutedCall>()
  /**
   * The number of calls that have had to wait for an owner or an earlier call, which `processes.maxWaiting` limits. A call
   * that was sent at once is not among them, because its client has a limit for it.
   */
  waitingCount = 0
  /** One timer for all open calls. It runs only while there are some. */
  readonly #watchdog: Task
  #isClosed = false

  constructor(settings: RegionSettings, shards: Shards, processes: Processes) {
    this.#settings = settings
    this.#shards = shards
    this.#processes = processes
    this.timeoutPolicy = new TimeoutPolicy(settings, shards, processes)
    this.clock = blameClockOf(settings.clock)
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

  /**
   * Performs a call on one shard, after the earlier calls about its sessions. It may return or throw synchronously,
   * which saves a promise when the shard runs in this process.
   */
  route(shard: number, call: Call): unknown {
    if (call.declaration.returns === 'list') return this.#list(shard, call)
    // `turn`, which waits for a session's lock, bypasses the order. Otherwise, it would block the lock holder's write.
    if (call.name === 'count' || call.name === 'turn') return this.routeUnordered(shard, call)
    const owner = this.#ownerOf(shard)
    if (!(owner instanceof OwnShard) || !this.#orderByShard[shard]!.canSendNow(owner, call))
      return this.#startRetries(new RoutedCall(shard, call))
    const result = owner.perform(call)
    // A lease can expire during an asynchronous call, which must then be retried at the next owner.
    const mayLoseLease = isThenable(result) && this.#shards.hasExpiringLeases
    return mayLoseLease ? this.#startRetries(new RoutedCall(shard, call), result) : result
  }

  /**
   * Performs a call that needs a step of preparation, such as a lookup. The call takes its place in the order now, so
   * that later calls cannot overtake it meanwhile.
   * @param call the call as the app made it, which decides the place
   * @param prepared resolves to the call to perform
   */
  async routeLater(shard: number, call: Call, prepared: Promise<Call>): Promise<unknown> {
    const routed = new RoutedCall(shard, call)
    const order = this.#orderByShard[shard]!
    order.reserve(routed.position!)
    try {
      routed.call = await prepared
    } catch (error) {
      order.leave(routed.position!)
      throw error
    }
    return this.#startRetries(routed)
  }

  /** Performs a call that neither waits for other calls, nor makes them wait. */
  routeUnordered(shard: number, call: Call): Promise<unknown> {
    return this.#startRetries(new RoutedCall(shard, call, /* isOrdered */ false))
  }

  /** Sends all calls to the region's new location from now on. Call `Shards.notify` next, to wake the waiting calls. */
  forward(forwarder: Forwarder): void {
    this.#forwarder = forwarder
    for (const order of this.#orderByShard) order.confirm(forwarder)
  }

  /** Forgets the shards that have left this process. Otherwise, each would stay in memory until its next call. */
  forgetFormerShards(): void {
    for (const order of this.#orderByShard) order.forgetFormerShard()
  }

  /** The defaults for a call that asks other regions. */
  get consistency(): Pick<RegionSettings, 'levels' | 'quorumTimeoutMs'> {
    return this.#settings
  }

  get isForwarding(): boolean {
    return this.#forwarder !== undefined
  }

  /** True while any call is queued in the order of its shard. */
  get hasWaitingCalls(): boolean {
    return this.#orderByShard.some(({ hasWaiting }) => hasWaiting)
  }

  /** Waits for the open calls, and then stops routing to other processes. Every call has a timeout, so this ends. */
  async close(): Promise<void> {
    await this.calls.idle()
    this.#isClosed = true
  }

  /**
   * Returns the target for a shard's calls as of now. A target in this process is also confirmed as the owner, because
   * no answer is needed to know that it runs the shard.
   */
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
    yield* (await this.routeUnordered(shard, call)) as AsyncIterable<unknown>
  }

  /**
   * Starts the loop of retries for a call, and puts the call under the watchdog.
   * @param firstAttempt the result of an attempt that has already begun
   */
  #startRetries(routed: RoutedCall, firstAttempt?: Promise<unknown>): Promise<unknown> {
    routed.startedAt = this.clock.monotonic()
    this.calls.enter()
    return new Promise((resolve, reject) => {
      routed.reject = reject
      this.#watched.push(routed)
      if (!this.#watchdog.timer) this.#watch()
      this.#retry(routed, firstAttempt).then(resolve, reject)
    })
  }

  /** Schedules the watchdog's next check. */
  #watch(): void {
    const { clock } = this.#settings
    const dueAt = clock.monotonic() + OUTAGE_POLL_MS
    this.#watchdog.after(OUTAGE_POLL_MS, () => {
      // A late timer means that this process was blocked. Answers may lie unread in its sockets, so skip this check.
      if (clock.monotonic() - dueAt < OUTAGE_POLL_MS) this.#abandonStuckCalls()
      if (this.#watched.size > 0) this.#watch()
    })
  }

  /**
   * Fails the calls that are out of time and cannot expect an answer: their database or owner is silent, or their HTTP
   * request was aborted. The loop of retries cannot do that itself, because it is waiting for the attempt. That attempt
   * goes on, and keeps its place in the order.
   *
   * The read of an aborted request still gets the usual timeout, because its handler may have work to do. For example,
   * a browser does not wait for the answer to a logout.
   */
  #abandonStuckCalls(): void {
    const { timeoutPolicy } = this
    const now = this.clock.monotonic()
    for (const routed of this.#watched.toArray()) {
      const { shard, call, startedAt, reject } = routed
      if (this.#forwarder || now - startedAt < timeoutPolicy.minMs) break
      timeoutPolicy.checkOwner(shard)
      const isAborted = call.context.isAborted?.() === true
      const limitMs = isAborted ? timeoutPolicy.minMs : timeoutPolicy.msFor(shard)
      if (now - startedAt < limitMs) continue
      const isHopeless = timeoutPolicy.isStuck(shard, limitMs) || (isAborted && !routed.isSent)
      if (!isHopeless) continue
      const error = timeoutPolicy.errorFor(shard, limitMs)
      reject!(routed.mayHaveApplied || (routed.isSent && call.declaration.changes) ? asUncertain(error) : error)
      routed.isAbandoned = true
      routed.position?.wake?.()
      this.#watched.remove(routed)
      this.calls.leave()
    }
  }

  /** Sends a call to its shard's owner, again and again, until one answers or the call's time is up. */
  async #retry(routed: RoutedCall, firstAttempt?: Promise<unknown>): Promise<unknown> {
    const { shard, position, startedAt } = routed
    const order = this.#orderByShard[shard]!
    try {
      for (let attempt = firstAttempt; !routed.isAbandoned; attempt = undefined) {
        // Noted before the attempt, so that a change of the roster during the attempt ends the wait below at once.
        // A promise of the next change would do the same, but every call would pay for it.
        const { changeCount } = this.#shards
        const owner = this.#ownerOf(shard)
        const goesAlone = !(owner instanceof OwnShard) && typeof owner === 'object' && mayRerun(routed.call)
        if (position && !order.admit(position, owner, goesAlone) && attempt === undefined) {
          await this.#waitForEarlierCalls(routed, position)
          continue
        }
        // A call that ends many sessions (a barrier) blocks all later calls until an answer confirms the owner. Its own
        // answer can take long, so a cheap read goes first, as a probe.
        const isProbe = !attempt && position !== undefined && isBarrier(position.call) && !order.hasConfirmedOwner
        try {
          if (attempt || (owner && !isUnreachable(owner))) {
            routed.isSent = !isProbe
            const result = await (attempt ??
              (isProbe ? (owner as Client).isLive(firstKeyOf(shard, this.#shards.count)) : this.#send(routed, owner!)))
            this.#confirmOwner(routed, owner)
            if (isProbe) continue
            // The owner may have refused an earlier write and then taken this call. Unless this call has changed
            // something, it is repeated after that write, so that its answer reflects the write.
            const hasOvertaken = position !== undefined && order.hasOvertaken(position)
            const mustRepeat = hasOvertaken && !(position.call.declaration.changes && result)
            if (!mustRepeat) return result
            continue
          }
        } catch (error) {
          this.#prepareRetry(routed, owner, error)
        } finally {
          routed.isSent = false
        }
        if (position) position.mustRetry = position.call.declaration.changes
        order.expectRetries()
        this.#enterWaiting(routed)
        await this.waitForNextOwner(shard, changeCount, startedAt, this.timeoutPolicy.msFor(shard))
      }
      return undefined
    } catch (error) {
      throw routed.mayHaveApplied && isSojournError(error) ? asUncertain(error) : error
    } finally {
      if (position) order.leave(position)
      this.#writesByShard[shard]!.settle(routed.call.context.writeId)
      this.#watched.remove(routed)
      if (routed.hasWaited) this.waitingCount--
      if (!routed.isAbandoned) this.calls.leave()
    }
  }

  /**
   * Waits until the calls ahead in the order may have let this one through.
   * @throws UNAVAILABLE when the call's time is up. It waits on if all calls ahead go to a confirmed owner and none is
   *   a barrier, because those calls have their own timeouts
   */
  async #waitForEarlierCalls(routed: RoutedCall, position: CallPosition): Promise<void> {
    const { clock, timeoutMs } = this.#settings
    const order = this.#orderByShard[routed.shard]!
    const limitMs = this.timeoutPolicy.msFor(routed.shard)
    const remainingMs = routed.startedAt + limitMs - this.clock.monotonic()
    if (remainingMs <= 0 && (!order.hasConfirmedOwner || order.hasBarrier))
      throw this.timeoutPolicy.errorFor(routed.shard, limitMs)
    this.#enterWaiting(routed, isLogout(routed.call.declaration) ? 0 : order.queuedWith(position))
    const { over, end } = pause(clock, remainingMs > 0 ? remainingMs : timeoutMs)
    position.wake = end
    await over
  }

  /** Makes one attempt. A call to another process gets its write id and the name of its batch here. */
  #send(routed: RoutedCall, owner: NonNullable<CallTarget>): unknown {
    const { shard } = routed
    const isLocal = typeof owner === 'function' || owner instanceof OwnShard
    if (!isLocal) routed.call = this.#writesByShard[shard]!.assignWriteId(routed.call)
    // After a failover, a call keeps one timeout, so that a healthy region can still answer it.
    const { quorumTimeoutMs } = this.#settings
    let call = routed.hasWaited ? this.withPatienceLeft(routed.call, routed.startedAt, quorumTimeoutMs) : routed.call
    if (isLocal) return prefetchIfList(call, typeof owner === 'function' ? owner(shard, call) : owner.perform(call))
    const batch = routed.position && this.#orderByShard[shard]!.batch
    const waitedMs = this.#waitedMsOf(routed)
    if (mayRerun(routed.call) || (routed.call.name === 'update' && routed.call.options?.read)) {
      const onCommitted = mayRerun(routed.call) ? () => this.#letLaterCallsPass(routed, owner) : undefined
      return call.withContext({ batch, onCommitted, waitedMs }).on(owner)
    }
    if (waitedMs !== undefined) call = call.withContext({ batch, waitedMs })
    else if (batch && call.declaration.options.rules.size > 0) call = call.withContext({ batch })
    if (call.declaration.about === 'one' || this.#shards.count === 1) return prefetchIfList(call, call.on(owner))
    // Calls on one connection take effect in order, so a barrier uses the owner's usual connection and names its shard.
    // Other calls about many sessions cannot name a shard, so they use a connection that is bound to it.
    if (isBarrier(call) && owner.isRouting) return call.withContext({ shard }).on(owner)
    return prefetchIfList(call, call.on(this.#processes.clientFor(this.#shards.otherOwner(shard)!, shard)))
  }

  /** Returns a call without the part of its patience that it has used up since `startedAt`, on {@link clock}. */
  withPatienceLeft(call: Call, startedAt: number, leastMs = 1): Call {
    const { patienceMs = Math.max(MAX_PATIENCE_MS, this.#settings.quorumTimeoutMs) } = call.context
    if (!('patienceMs' in call.declaration.fields) || patienceMs === FOR_PREVIOUS_RELEASE.patienceMs) return call
    const leftMs = Math.max(startedAt + patienceMs - this.clock.monotonic(), Math.min(patienceMs, leastMs))
    return call.withContext({ patienceMs: Math.floor(leftMs) })
  }

  /** Returns the time for which a change has been held back, here and in its client. Undefined if it has not waited here. */
  #waitedMsOf({ call, hasWaited, startedAt }: RoutedCall): number | undefined {
    if (!hasWaited || !('waitedMs' in call.declaration.fields)) return undefined
    return (call.context.waitedMs ?? 0) + Math.floor(this.clock.monotonic() - startedAt)
  }

  /** Ends the wait for an update that has committed. Later calls would otherwise wait for its quorum, too. */
  #letLaterCallsPass(routed: RoutedCall, owner: Client): void {
    if (owner !== this.#ownerOf(routed.shard)) return
    this.#confirmOwner(routed, owner)
    this.#orderByShard[routed.shard]!.admit(routed.position!, owner)
  }

  /** Records that an owner has answered, so that later calls need not wait for each other. */
  #confirmOwner({ shard, position }: RoutedCall, owner: CallTarget): void {
    if (position && owner === this.#ownerOf(shard)) this.#orderByShard[shard]!.confirm(owner)
  }

  /**
   * Handles a failed attempt as `retry-choice.ts` says. It returns if the call is to be tried again.
   * @throws the error otherwise
   */
  #prepareRetry(routed: RoutedCall, owner: CallTarget, error: unknown): void {
    if (!isSojournError(error) || typeof owner === 'function' || isLackOfData(error)) throw error
    if (error.code === 'UNAVAILABLE') this.#processes.contacts?.doubt(this.#shards.otherOwner(routed.shard)?.id ?? '')
    if (error.code === 'QUORUM_UNMET') this.#confirmOwner(routed, owner)
    const { declaration, context } = routed.call
    const storesWriteIds = owner instanceof OwnShard || owner?.isRouting === true
    const choice = chooseRetry(error, declaration, storesWriteIds && context.writeId !== undefined)
    if (choice === 'resend') return
    if (choice === 'fail' || (choice === 'repeat elsewhere' && owner === this.#ownerOf(routed.shard))) throw error
    routed.mayHaveApplied = true
    routed.call = markAsRetry(routed.call)
  }

  /**
   * Counts a call toward `processes.maxWaiting`.
   * @param queued the number of calls about its session that wait already
   * @throws OVERLOADED at the limit. A call that may have been applied is let in, so that it can learn its outcome
   */
  #enterWaiting(routed: RoutedCall, queued = 0): void {
    const limit = this.#settings.processes.maxWaiting
    const placesLeft = routed.hasWaited || routed.mayHaveApplied ? Infinity : limit - this.waitingCount
    if (placesLeft <= 0)
      throw new SojournError(
        'OVERLOADED',
        `${limit} calls wait for the processes that run their shards (processes.maxWaiting). Check health()`,
        { limit },
      )
    if (placesLeft <= queued) throw sessionQueueError(queued, 'processes.maxWaiting', limit)
    if (!routed.hasWaited) this.waitingCount++
    routed.hasWaited = true
  }

  /**
   * Waits for a change of the roster, after which the shard may have a new owner.
   * @param changes `Shards.changeCount` before the failed attempt
   * @param limitMs how long the call may wait in all, from `startedAt` on {@link clock}
   * @throws UNAVAILABLE when that time is up; REPLICA_CLOSED
   */
  waitForNextOwner(shard: number, changes: number, startedAt: number, limitMs: number): Promise<void> | undefined {
    if (this.#forwarder) return undefined
    if (this.#isClosed) throw new SojournError('REPLICA_CLOSED', 'the region was closed')
    if (this.clock.monotonic() - startedAt >= limitMs) throw this.timeoutPolicy.errorFor(shard, limitMs)
    // Have the roster read again now. That is useless if the owner is blocked and the region is in a directory: it
    // keeps its shards, and its connection tells us when it answers again or dies.
    const mayHaveMoved = this.#shards.hasExpiringLeases || !this.timeoutPolicy.isStuck(shard, 0)
    if (mayHaveMoved && !this.#shards.isOpening(shard)) this.#shards.requestStep()
    return this.#shards.nextChange(changes)
  }
}

/** True for the client of a process that accepts no connection. An attempt would only cost the encoding of the call. */
const isUnreachable = (owner: NonNullable<CallTarget>): boolean => 'isUnreachable' in owner && owner.isUnreachable

/**
 * True for an update with a function, for whose commit later calls must wait. Another process refuses its result if the
 * session or its owner has changed since the read, and the function then runs again.
 */
const mayRerun = ({ name, args }: Call): boolean => name === 'update' && typeof args[1] === 'function'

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

/** The shard in this process, or the client of another process. Undefined while the shard has no owner. */
export type Owner = object | undefined

/** A call's entry in the order, from its first attempt until its answer. */
export interface CallPosition extends Linked<CallPosition> {
  readonly call: Call
  /** The call's place in line, set while it waits. Later calls have higher ranks. */
  rank?: number | undefined
  /** True for a write that has failed, until it is sent again. */
  mustRetry?: boolean
  /** Called when the call may be able to proceed. */
  wake?: (() => void) | undefined
}

/** True for a call that ends many sessions, such as `endSubject` or `endAll`. */
const isBarrier = ({ declaration }: Call): boolean => declaration.about === 'many' && declaration.changes

/**
 * Keeps a process's calls to one shard in order while the shard changes its owner. The router asks it before each
 * attempt.
 *
 * One connection keeps calls in order, but a retry does not: an owner may refuse one call and take the next, which then
 * overtakes the first. Sending one call at a time would prevent that, but each call would wait for the quorum of the
 * previous one. So there are two modes:
 *
 * - An owner is *confirmed* once it has answered. Calls to it are sent at once, as one *batch*. It takes them in order,
 *   and after refusing one, it refuses the rest of the batch.
 * - An unconfirmed owner gets one call at a time for each session. The others wait in queues here. They also wait
 *   behind a call that may have to be sent twice to a confirmed owner, such as an update with a function.
 *
 * A call that ends many sessions is a *barrier*: it keeps its order with the calls about every session.
 */
export class ShardOrder {
  /** The owner that has answered, and has refused nothing since. */
  #confirmedOwner: Owner
  /** The unanswered calls to the confirmed owner, in order. They are not indexed by key, which saves hashing. */
  readonly #sent = new LinkedList<CallPosition>()
  /** The sent calls that end the sessions of a subject (a user). */
  readonly #sentSubjectEnds = new Set<CallPosition>()
  /** All other unanswered calls, in order: those not sent yet, and those that were sent alone. */
  readonly #waiting = new Set<CallPosition>()
  /** The waiting calls about each session, in order. Only the first of a queue may be sent. */
  readonly #queuesByKey = new Map<SessionKey, CallPosition[]>()
  /** The waiting barriers, in order. */
  readonly #barriers: CallPosition[] = []
  #lastRank = 0
  #batch = ''
  #batchCount = 0
  readonly #name: string

  /** @param name names the process and the shard, so that the names of batches are unique in the region */
  constructor(name: string) {
    this.#name = name
  }

  /** The name of the current batch. Undefined while no owner is confirmed. */
  get batch(): string | undefined {
    return this.#confirmedOwner && this.#batch
  }

  get hasConfirmedOwner(): boolean {
    return this.#confirmedOwner !== undefined
  }

  get hasWaiting(): boolean {
    return this.#waiting.size > 0
  }

  get hasBarrier(): boolean {
    return this.#barriers.length > 0
  }

  /** Records that an owner runs the shard now. A new owner begins a new batch. */
  confirm(owner: Owner): void {
    if (owner === this.#confirmedOwner) return
    this.expectRetries()
    this.#confirmedOwner = owner
    this.#batch = `${this.#name} ${++this.#batchCount}`
  }

  forgetFormerShard(): void {
    if (this.#confirmedOwner instanceof OwnShard && this.#confirmedOwner.isLeaving) this.expectRetries()
  }

  /** Forgets the confirmed owner. The calls sent to it may need a retry, so they queue before the waiting ones. */
  expectRetries(): void {
    this.#confirmedOwner = undefined
    if (this.#sent.size === 0) return
    const positions = [...this.#sent.toArray(), ...this.#waiting]
    while (this.#sent.oldest) this.#sent.remove(this.#sent.oldest)
    for (const collection of [this.#sentSubjectEnds, this.#waiting, this.#queuesByKey]) collection.clear()
    this.#barriers.length = 0
    for (const position of positions) this.reserve(position)
  }

  /** True if a new call to this owner cannot overtake an earlier one. */
  canSendNow(owner: Owner, call: Call): boolean {
    if (owner !== this.#confirmedOwner) this.expectRetries()
    if (this.#waiting.size === 0) return true
    return !this.hasBarrier && !isBarrier(call) && !this.#queuesByKey.has(call.key!)
  }

  /** Queues a call, so that later calls wait for it. */
  reserve(position: CallPosition): void {
    position.rank = ++this.#lastRank
    this.#waiting.add(position)
    const { call } = position
    if (isBarrier(call)) this.#barriers.push(position)
    else if (this.#queuesByKey.has(call.key!)) this.#queueOf(position)!.push(position)
    else if (call.key !== undefined) this.#queuesByKey.set(call.key, [position])
  }

  /**
   * Returns true if the call may be sent now. Otherwise, the call is queued, and should ask again after its `wake`.
   * Either way, call {@link leave} at the end.
   * @param goesAlone true if later calls about its session must wait for its answer, even from a confirmed owner
   */
  admit(position: CallPosition, owner: Owner, goesAlone = false): boolean {
    if (owner !== this.#confirmedOwner) this.expectRetries()
    const joinsBatch = this.hasConfirmedOwner && !goesAlone
    // A new call skips the queues only if the owner is confirmed and no earlier call can delay it.
    if (position.rank === undefined) {
      const skipsQueues = joinsBatch && this.#waiting.size === 0 && !this.#waitsForSubjectEnd(position)
      if (!skipsQueues) this.reserve(position)
    }
    if (position.rank !== undefined && !this.#isNextInLine(position)) return false
    position.mustRetry = false
    if (joinsBatch) {
      this.#dequeue(position)
      if (!this.#sent.has(position)) this.#sent.push(position)
      if (isBarrier(position.call) && position.call.name !== 'endAll') this.#sentSubjectEnds.add(position)
    }
    return true
  }

  /** Returns the number of other calls that wait behind the first call about this one's session. */
  queuedWith(position: CallPosition): number {
    return Math.max(0, (this.#queueOf(position)?.length ?? 0) - 2)
  }

  /** True if an answered call has overtaken an earlier write, which failed and still waits for its retry. */
  hasOvertaken(position: CallPosition): boolean {
    if (position.rank === undefined) return false
    const first = isBarrier(position.call) ? this.#firstWaiting : this.#queueOf(position)?.[0]
    return [first, this.#barriers[0]].some((earlier) => earlier?.mustRetry && earlier.rank! < position.rank!)
  }

  /** Removes a call that was answered or has failed for good, and wakes the calls that waited for it. */
  leave(position: CallPosition): void {
    if (!this.#sent.remove(position)) this.#dequeue(position)
    if (this.#sentSubjectEnds.delete(position)) this.#wakeUnblocked()
  }

  /**
   * True for a login while an earlier end of its subject's sessions is unanswered. The login must wait, because a retry
   * of that end would log the user out again.
   */
  #waitsForSubjectEnd({ call }: CallPosition): boolean {
    if (this.#sentSubjectEnds.size === 0 || call.subject === undefined || isBarrier(call)) return false
    // An end that names no subject, such as `endOthers`, may concern any.
    return [...this.#sentSubjectEnds].some((end) => (end.call.subject ?? call.subject) === call.subject)
  }

  #wakeUnblocked(): void {
    for (const next of this.#waiting) if (this.#isNextInLine(next)) next.wake?.()
  }

  /** True if a waiting call has no earlier call ahead that it must follow. */
  #isNextInLine(position: CallPosition): boolean {
    if (isBarrier(position.call)) return position === this.#firstWaiting
    if (this.#waitsForSubjectEnd(position)) return false
    const [barrier] = this.#barriers
    return (
      (barrier === undefined || barrier.rank! > position.rank!) &&
      (this.#queueOf(position)?.[0] ?? position) === position
    )
  }

  get #firstWaiting(): CallPosition | undefined {
    return this.#waiting.values().next().value
  }

  /** Returns the queue in which a call waits. A call that creates a session has none. */
  #queueOf({ call }: CallPosition): CallPosition[] | undefined {
    return isBarrier(call) ? this.#barriers : this.#queuesByKey.get(call.key!)
  }

  /** Takes a call out of the queues, and wakes the calls that may be next. */
  #dequeue(position: CallPosition): void {
    if (!this.#waiting.delete(position)) return
    position.rank = undefined
    const queue = this.#queueOf(position)
    queue?.splice(queue.indexOf(position), 1)
    if (queue === this.#barriers) {
      this.#wakeUnblocked()
      return
    }
    if (queue?.length === 0) this.#queuesByKey.delete(position.call.key!)
    queue?.[0]?.wake?.()
    if (this.hasBarrier && this.#firstWaiting === this.#barriers[0]) this.#firstWaiting!.wake?.()
  }
}
