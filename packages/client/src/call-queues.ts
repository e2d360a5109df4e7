/**
 * Keeps a client's calls for one session in order. A server handles the requests of one connection in order, so calls
 * rarely need to wait. They queue here only if an earlier call went to another server, or is an update whose
 * write has yet to be sent.
 */
import type { SessionKey } from '@sojourn/core/internal'
import { sessionKey } from '@sojourn/core/internal'
import { type ClientRequest, callOf } from '@sojourn/wire'

/** Takes the place of a session key in calls that end many sessions. */
export const ALL_SESSIONS = '*'

/** Returns the key of a request's session, or `ALL_SESSIONS`. Undefined for a new session, and for lists and counts. */
export const sessionKeyOf = (request: ClientRequest): SessionKey | typeof ALL_SESSIONS | undefined => {
  const { about, changes } = callOf(request)
  if (about === 'many') return changes ? ALL_SESSIONS : undefined
  if ('handle' in request) return request.handle
  const id = request.type === 'create' ? request.choices.id : (request as { readonly id: string }).id
  return id === undefined ? undefined : sessionKey(id)
}

interface CallQueue<C> {
  /** These must finish before the waiting calls start. There is nearly always one, so an array is faster than a Set. */
  readonly blockers: C[]
  /** In the order in which they were made. */
  readonly waiting: C[]
}

export interface RoutedCall {
  readonly request: ClientRequest
  /** Computed on first use, because {@link sessionKeyOf} hashes the id. */
  session: SessionKey | typeof ALL_SESSIONS | undefined
}

export interface QueuedCall<C> extends RoutedCall {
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
  const at = calls.indexOf(call)
  if (at >= 0) calls.splice(at, 1)
  return at >= 0
}

/** Holds one queue for each session that has a call which others must wait for. Usually there is none. */
export class CallQueues<C extends QueuedCall<C>> {
  readonly #queues = new Map<SessionKey, CallQueue<C>>()
  /** The queue of a call that ends many sessions: it waits for all other queues, and all later calls wait for it. */
  #barrier: CallQueue<C> | undefined
  /** All calls that are in a queue. */
  readonly #queued = new Set<C>()

  /** True if a call for this session would have to wait. */
  isBlocked(id: string): boolean {
    return this.#barrier !== undefined || (this.#queues.size > 0 && this.#queues.has(sessionKey(id)))
  }

  isWaiting(call: C): boolean {
    return call.queue?.waiting.includes(call) === true
  }

  /** Puts a call at the end of its queue. Returns false if it need not wait. */
  enqueueIfBlocked(call: C): boolean {
    if (this.#queued.size === 0 || call.queue) return this.isWaiting(call)
    const queue = this.#blockingQueueOf(call)
    if (queue === undefined) return false
    queue.waiting.push(call)
    this.#track(call, queue)
    return true
  }

  #track(call: C, queue: CallQueue<C>): void {
    call.queue = queue
    this.#queued.add(call)
  }

  #untrack(call: C): void {
    call.queue = undefined
    this.#queued.delete(call)
  }

  #blockingQueueOf(call: C): CallQueue<C> | undefined {
    // A call that the barrier waits for may itself wait for another one of its session.
    if (this.#barrier && !this.#barrier.blockers.includes(call)) return this.#barrier
    const session = cachedSessionKeyOf(call)
    if (session === ALL_SESSIONS) this.#barrier = { blockers: [...this.#queued], waiting: [] }
    return session === ALL_SESSIONS || session === undefined ? this.#barrier : this.#queues.get(session)
  }

  /** Makes later calls for the same sessions wait until this call leaves. */
  block(call: C): void {
    const session = cachedSessionKeyOf(call)
    if (session === undefined || call.queue) return
    const queue = (session === ALL_SESSIONS ? this.#barrier : this.#queues.get(session)) ?? {
      blockers: [],
      waiting: [],
    }
    if (session === ALL_SESSIONS) this.#barrier = queue
    else this.#queues.set(session, queue)
    queue.blockers.push(call)
    this.#track(call, queue)
  }

  /** Takes a call out of its queue. Returns the calls that can start now, in order. */
  leave(call: C): readonly C[] {
    const { queue } = call
    if (queue === undefined && this.#barrier === undefined) return NONE
    if (queue) {
      this.#untrack(call)
      remove(queue.waiting, call)
    }
    const unblocked = queue && queue !== this.#barrier ? this.#advance(queue, call) : NONE
    return this.#barrier ? [...unblocked, ...this.#advance(this.#barrier, call)] : unblocked
  }

  #advance(queue: CallQueue<C>, finished: C): readonly C[] {
    if (!remove(queue.blockers, finished) || queue.blockers.length > 0) return NONE
    if (queue === this.#barrier) this.#barrier = undefined
    else this.#queues.delete(cachedSessionKeyOf(finished)!)
    for (const call of queue.waiting) this.#untrack(call)
    return queue.waiting
  }

  /** Empties all queues, without starting their calls. */
  clear(): void {
    for (const call of this.#queued) this.#untrack(call)
    this.#queues.clear()
    this.#barrier = undefined
  }
}

const NONE: readonly never[] = []
