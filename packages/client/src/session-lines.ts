/**
 * Keeps a client's calls for one session in order. A server handles the requests of one connection in order, so calls
 * rarely need to wait. They queue in a line here only if an earlier call went to another server, or is an update whose
 * write has yet to be sent.
 */
import type { SessionKey } from '@sojourn/core/internal'
import { sessionKey } from '@sojourn/core/internal'
import { type ClientRequest, callOf } from '@sojourn/wire'

/** Stands for all sessions, in calls that end many. */
export const ALL = '*'

/** Returns the key of a request's session, or `ALL`. Undefined for a new session, and for lists and counts. */
export const sessionOf = (request: ClientRequest): SessionKey | typeof ALL | undefined => {
  const { about, changes } = callOf(request)
  if (about === 'many') return changes ? ALL : undefined
  if ('handle' in request) return request.handle
  const id = request.type === 'create' ? request.choices.id : (request as { readonly id: string }).id
  return id === undefined ? undefined : sessionKey(id)
}

interface CallQueue<C> {
  /** These must finish before the waiting calls start. There is nearly always one, so an array is faster than a Set. */
  readonly first: C[]
  /** In the order in which they were made. */
  readonly waiting: C[]
}

export interface RoutedCall {
  readonly request: ClientRequest
  /** Computed on first use, because {@link sessionOf} hashes the id. */
  session: SessionKey | typeof ALL | undefined
}

export interface LinedCall<C> extends RoutedCall {
  /** Set while the call is in a line. */
  line: CallQueue<C> | undefined
}

/** Like {@link sessionOf}, but caches the result in the call. */
export const sessionIn = (call: RoutedCall): SessionKey | typeof ALL | undefined => {
  call.session ??= sessionOf(call.request)
  return call.session
}

/** Returns false if the call was not there. */
const remove = <C>(calls: C[], call: C): boolean => {
  const at = calls.indexOf(call)
  if (at >= 0) calls.splice(at, 1)
  return at >= 0
}

/** Holds one line for each session that has a call which others must wait for. Usually there is none. */
export class SessionLines<C extends LinedCall<C>> {
  readonly #lines = new Map<SessionKey, CallQueue<C>>()
  /** The line of a call that ends many sessions: it waits for all lines, and all later calls wait for it. */
  #barrier: CallQueue<C> | undefined
  /** All calls that are in a line. */
  readonly #queued = new Set<C>()

  /** True if a call for this session would have to wait. */
  isBlocked(id: string): boolean {
    return this.#barrier !== undefined || (this.#lines.size > 0 && this.#lines.has(sessionKey(id)))
  }

  isWaiting(call: C): boolean {
    return call.line?.waiting.includes(call) === true
  }

  /** Puts a call at the end of its line. Returns false if it need not wait. */
  wait(call: C): boolean {
    if (this.#queued.size === 0 || call.line) return this.isWaiting(call)
    const line = this.#lineBefore(call)
    if (line === undefined) return false
    line.waiting.push(call)
    this.#enter(call, line)
    return true
  }

  #enter(call: C, line: CallQueue<C>): void {
    call.line = line
    this.#queued.add(call)
  }

  #exit(call: C): void {
    call.line = undefined
    this.#queued.delete(call)
  }

  #lineBefore(call: C): CallQueue<C> | undefined {
    // A call that the barrier waits for may itself wait for another one of its session.
    if (this.#barrier && !this.#barrier.first.includes(call)) return this.#barrier
    const session = sessionIn(call)
    if (session === ALL) this.#barrier = { first: [...this.#queued], waiting: [] }
    return session === ALL || session === undefined ? this.#barrier : this.#lines.get(session)
  }

  /** Makes later calls for the same sessions wait until this call leaves. */
  block(call: C): void {
    const session = sessionIn(call)
    if (session === undefined || call.line) return
    const line = (session === ALL ? this.#barrier : this.#lines.get(session)) ?? { first: [], waiting: [] }
    if (session === ALL) this.#barrier = line
    else this.#lines.set(session, line)
    line.first.push(call)
    this.#enter(call, line)
  }

  /** Takes a call out of its line. Returns the calls that can start now, in order. */
  leave(call: C): readonly C[] {
    const { line } = call
    if (line === undefined && this.#barrier === undefined) return NONE
    if (line) {
      this.#exit(call)
      remove(line.waiting, call)
    }
    const freed = line && line !== this.#barrier ? this.#advance(line, call) : NONE
    return this.#barrier ? [...freed, ...this.#advance(this.#barrier, call)] : freed
  }

  #advance(line: CallQueue<C>, finished: C): readonly C[] {
    if (!remove(line.first, finished) || line.first.length > 0) return NONE
    if (line === this.#barrier) this.#barrier = undefined
    else this.#lines.delete(sessionIn(finished)!)
    for (const call of line.waiting) this.#exit(call)
    return line.waiting
  }

  /** Empties all lines, without starting their calls. */
  clear(): void {
    for (const call of this.#queued) this.#exit(call)
    this.#lines.clear()
    this.#barrier = undefined
  }
}

const NONE: readonly never[] = []
