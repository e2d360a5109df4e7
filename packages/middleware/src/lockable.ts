/** Runs a part of a request in its own turn, on the current data (ADR 50). */
import { AsyncLocalStorage } from 'node:async_hooks'
import { isSojournError, type MaybePromise, SojournError } from '@sojourn/core/internal'
import type { RequestLock } from './request-lock.js'

/** One request's session, in the middleware or in the store. */
export interface Lockable {
  /** The same object for all calls of a request. */
  readonly request: object
  /** The turn that the request has taken by `lock`. It may be over. */
  readonly heldLock: RequestLock | undefined
  /** Returns a turn that no abort and no response ends. Undefined if the session is not stored yet. */
  newLock(): MaybePromise<RequestLock | undefined>
  /** Makes the request's saves in this turn, or as before if it is undefined. */
  saveIn(turn: RequestLock | undefined): void
  save(): Promise<void>
  /** True if another request has ended the id, so that the last save may have been dropped. */
  hasEnded(): MaybePromise<boolean>
  /** Takes over the changes of other requests. @throws SESSION_NOT_FOUND */
  refresh(): MaybePromise<void>
}

export const sessionEnded = (): SojournError =>
  new SojournError('SESSION_NOT_FOUND', 'withLock: the session has ended, or a login has changed its id')

/** A running function of the app. */
interface Section {
  readonly request: object
  readonly outer: Section | undefined
  isOver: boolean
}

/** Tells a nested call, which must not wait for the outer one, from a parallel call, which must. */
const sections = new AsyncLocalStorage<Section>()

/** The last call of each request, and within each section. */
const lastCalls = new WeakMap<object, Promise<unknown>>()

const sectionOf = (request: object, section: Section | undefined): Section | undefined =>
  !section || (section.request === request && !section.isOver) ? section : sectionOf(request, section.outer)

/** @throws LOCK_TIMEOUT, LOCK_LOST, SESSION_NOT_FOUND */
export const runLocked = <T>(session: Lockable, work: () => T | PromiseLike<T>): Promise<T> => {
  const [{ request }, outer] = [session, sections.getStore()]
  const section: Section = { request, outer, isOver: false }
  const run = async () => {
    try {
      return await sections.run(section, work)
    } finally {
      section.isOver = true
      // A nested call needs the turn, even if nobody has awaited it.
      await Promise.allSettled([lastCalls.get(section)])
    }
  }
  const enclosing = sectionOf(request, outer)
  const locked = () => inTurn(session, run)
  const start = enclosing ? run : () => session.heldLock?.during(locked) ?? locked()
  const call = Promise.resolve(lastCalls.get(enclosing ?? request)).then(start, start)
  lastCalls.set(enclosing ?? request, call)
  return call
}

const inTurn = async <T>(session: Lockable, work: () => Promise<T>): Promise<T> => {
  // Earlier changes merge with those of other requests. A login among them may change the handle.
  await session.save()
  const turn = await session.newLock()
  if (turn === undefined) return saving(session, work)
  if (session.heldLock?.handle !== turn.handle || !(await session.heldLock.isHeld())) {
    await turn.take(() => {})
    session.saveIn(turn)
  }
  let isLost = false
  try {
    await session.refresh()
    const result = await saving(session, work)
    if (await session.hasEnded()) throw sessionEnded()
    return result
  } catch (error) {
    isLost = isSojournError(error, 'LOCK_LOST')
    throw error
  } finally {
    // The save before the response must not merge the changes that the turn has refused.
    if (!isLost) session.saveIn(undefined)
    await turn.leave()
  }
}

/** Also saves after a failure: the function may have spent a token by then. */
const saving = async <T>(session: Lockable, work: () => Promise<T>): Promise<T> => {
  try {
    return await work()
  } finally {
    await session.save()
  }
}
