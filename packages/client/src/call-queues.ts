/**
 * Keeps a client's calls for one session in order, on behalf of `calls.ts`. A server handles the requests of one
 * connection in order, so calls rarely wait here. They do if an earlier call is still open at another server, or is an
 * update with a function that has not committed, and so may still run again.
 */
import { type Linked, LinkedList, locatorOf, type SessionKey, sessionKey } from '@sojourn/core/internal'
import { type ClientRequest, callOf, wireOptionsIn } from '@sojourn/wire'

/** Takes the place of a session key in calls that end many sessions. */
export const ALL_SESSIONS = '*'

/** True for `endSubject`, `endOthers` and `endAll`. */
export const endsManySessions = (request: ClientRequest): boolean => {
  const { about, changes } = callOf(request)
  return about === 'many' && changes
}

/** True if a write may add a session to those that `end` ends. */
export const addsTo = (end: ClientRequest, write: ClientRequest): boolean => {
  if (callOf(write).returns !== 'new session') return false
  // A rotation may move the session of any subject to a new handle.
  if (end.type === 'endAll' || write.type === 'rotate') return true
  const subject = write.type === 'elevate' ? write.subject : wireOptionsIn(write).subject
  // An empty subject means that the `sid` alone selects the sessions.
  return subject !== undefined && (end.type !== 'endSubject' || end.subject === '' || end.subject === subject)
}

/** Returns the key of a request's session, or `ALL_SESSIONS`. Undefined for a new session, and for lists and counts. */
export const sessionKeyOf = (
  request: ClientRequest,
  keyOfId = sessionKey,
): SessionKey | typeof ALL_SESSIONS | undefined => {
  const { about, changes } = callOf(request)
  if (about === 'many') return changes ? ALL_SESSIONS : undefined
  if ('handle' in request) return request.handle
  const id = request.type === 'create' ? request.options.id : (request as { readonly id: string }).id
  return id === undefined ? undefined : keyOfId(id)
}

interface CallQueue<C> {
  name: string
  /** The calls that must finish before the waiting ones start. Nearly always just one, so an array beats a Set. */
  readonly blockers: C[]
  /** In the order in which they were made. */
  readonly waiting: C[]
}

export interface RoutedCall {
  readonly request: ClientRequest
  /** Computed on first use, because {@link sessionKeyOf} hashes the id. */
  session: SessionKey | typeof ALL_SESSIONS | undefined
}

export interface QueuedCall<C> extends RoutedCall, Linked<C> {
  /** Set while the call is in a queue. */
  queue: CallQueue<C> | undefined
}

/** Like {@link sessionKeyOf}, but caches the result in the call. */
export const cachedSessionKeyOf = (call: RoutedCall): SessionKey | typeof ALL_SESSIONS | undefined => {
  call.session ??= sessionKeyOf(call.request)
  return call.session
}

/** Returns false if the call was not there. */
const remove = <C>(calls: C[], call: C): boolean => {
  const index = calls.indexOf(call)
  if (index >= 0) calls.splice(index, 1)
  return index >= 0
}

/** The prefix keeps an id from looking like `ALL_SESSIONS`. */
const nameOfId = (id: string): string => `.${locatorOf(id)}`

/**
 * Holds one queue for each session that has a call which others must wait for.
 *
 * In a busy app, some save is always open, so every call looks for its queue. To spare them a hash, queues are named by
 * ids. Only a call by handle makes them take their sessions' keys, until none is left.
 */
export class CallQueues<C extends QueuedCall<C>> {
  #queues = new Map<string, CallQueue<C>>()
  #isNamedByKeys = false
  /** The queue of a call that ends many sessions: it waits for all other queues, and all later calls wait for it. */
  #barrier: CallQueue<C> | undefined
  readonly #queuedCalls = new LinkedList<C>()

  /** True if a call for this session would have to wait. */
  isBlocked(id: string): boolean {
    if (this.#barrier) return true
    return this.#queues.size > 0 && this.#queues.has(this.#isNamedByKeys ? sessionKey(id) : nameOfId(id))
  }

  #queueNameOf(call: C): string | undefined {
    if (this.#queues.size === 0) this.#isNamedByKeys = false
    if (!this.#isNamedByKeys && 'handle' in call.request) {
      const queues = [...this.#queues.values()]
      for (const queue of queues) queue.name = sessionKey(queue.name.slice(1))
      this.#queues = new Map(queues.map((queue) => [queue.name, queue]))
      this.#isNamedByKeys = true
    }
    return this.#isNamedByKeys ? cachedSessionKeyOf(call) : sessionKeyOf(call.request, nameOfId)
  }

  /** Returns the number of calls that wait in the queue of a call's session. */
  lengthFor(call: C): number {
    const name = this.#queues.size === 0 ? undefined : this.#queueNameOf(call)
    return this.#queues.get(name!)?.waiting.length ?? 0
  }

  /** Returns the calls that wait for this one. */
  behind(call: C): C[] {
    return [...(call.queue?.waiting ?? []), ...(this.#barrier?.waiting ?? [])]
  }

  isWaiting(call: C): boolean {
    return call.queue?.waiting.includes(call) === true
  }

  /** Puts a call at the end of its queue. Returns false if it need not wait. */
  enqueueIfBlocked(call: C): boolean {
    if (this.#queuedCalls.size === 0 || call.queue) return this.isWaiting(call)
    const queue = this.#blockingQueueOf(call)
    if (queue === undefined) return false
    queue.waiting.push(call)
    this.#track(call, queue)
    return true
  }

  #track(call: C, queue: CallQueue<C>): void {
    call.queue = queue
    this.#queuedCalls.push(call)
  }

  #untrack(call: C): void {
    call.queue = undefined
    this.#queuedCalls.remove(call)
  }

  #blockingQueueOf(call: C): CallQueue<C> | undefined {
    // A call waits behind the barrier, unless the barrier waits for it. Then only its session's queue can block it.
    if (this.#barrier && !this.#barrier.blockers.includes(call)) return this.#barrier
    const name = this.#queueNameOf(call)
    if (name === ALL_SESSIONS) this.#barrier = { name, blockers: this.#queuedCalls.toArray(), waiting: [] }
    return name === ALL_SESSIONS || name === undefined ? this.#barrier : this.#queues.get(name)
  }

  /** Makes later calls for the same sessions wait until this call leaves. */
  block(call: C): void {
    const name = this.#queueNameOf(call)
    if (name === undefined || call.queue) return
    const queue = (name === ALL_SESSIONS ? this.#barrier : this.#queues.get(name)) ?? {
      name,
      blockers: [],
      waiting: [],
    }
    if (name === ALL_SESSIONS) this.#barrier = queue
    else this.#queues.set(name, queue)
    queue.blockers.push(call)
    this.#track(call, queue)
  }

  /** Makes all calls that wait for one request of an update also wait for its next request. */
  passOn(answered: C, next: C): void {
    this.block(next)
    if (this.#barrier?.blockers.includes(answered)) this.#barrier.blockers.push(next)
  }

  /** Takes a call out of its queue. Returns the calls that can start now, in order. */
  leave(call: C): readonly C[] {
    const { queue } = call
    if (queue === undefined && this.#barrier === undefined) return NO_CALLS
    if (queue) {
      this.#untrack(call)
      remove(queue.waiting, call)
    }
    const unblocked = queue && queue !== this.#barrier ? this.#removeBlocker(queue, call) : NO_CALLS
    return this.#barrier ? [...unblocked, ...this.#removeBlocker(this.#barrier, call)] : unblocked
  }

  #removeBlocker(queue: CallQueue<C>, finishedCall: C): readonly C[] {
    if (!remove(queue.blockers, finishedCall) || queue.blockers.length > 0) return NO_CALLS
    if (queue === this.#barrier) this.#barrier = undefined
    else this.#queues.delete(queue.name)
    for (const call of queue.waiting) this.#untrack(call)
    return queue.waiting
  }

  /** Empties all queues, without starting their calls. */
  clear(): void {
    for (const call of this.#queuedCalls.toArray()) this.#untrack(call)
    this.#queues.clear()
    this.#barrier = undefined
  }
}

const NO_CALLS: readonly never[] = []
