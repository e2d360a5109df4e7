/**
 * Implements `withLock`: takes the session's lock, reloads the session, runs a function, saves, and releases the lock
 * (ADR 50). A nested call runs under the outer call's lock. Parallel calls of one request run one after the other.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { isSojournError, type MaybePromise, SojournError } from '@sojourn/core/internal'
import type { RequestLock } from './request-lock.js'

/** The operations that `withLock` needs on a request's session. The middleware and `SojournStore` each provide them. */
export interface Lockable {
  /** Identifies the request: all its calls see the same object. */
  readonly request: object
  /** The lock that the whole request took because of the option `lock`. It may have been released or lost since. */
  readonly heldLock: RequestLock | undefined
  /** Creates a lock for one `withLock` call, without acquiring it. Undefined if the session is not stored yet. */
  newLock(): MaybePromise<RequestLock | undefined>
  /** Makes the request's saves run under this lock, or, if it is undefined, under `heldLock` again. */
  saveIn(lock: RequestLock | undefined): void
  save(): Promise<void>
  /** Returns true if another request has ended the session, so the last save may have been dropped. */
  hasEnded(): MaybePromise<boolean>
  /** Applies the changes of other requests to the session object. @throws SESSION_NOT_FOUND */
  refresh(): MaybePromise<void>
}

export const sessionEnded = (): SojournError =>
  new SojournError('SESSION_NOT_FOUND', 'withLock: the session has ended, or a login has changed its id')

/** One running function that the app passed to `withLock`. */
interface CriticalSection {
  readonly request: object
  readonly outer: CriticalSection | undefined
  isOver: boolean
}

/** Distinguishes a nested call, which must not wait for the outer one, from a parallel call, which must. */
const currentSection = new AsyncLocalStorage<CriticalSection>()

/** The latest `withLock` call of each request or section. The next call there waits for it. */
const lastCalls = new WeakMap<object, Promise<unknown>>()

/** Returns the innermost section of this request that is still running. */
const findOpenSection = (request: object, section: CriticalSection | undefined): CriticalSection | undefined =>
  !section || (section.request === request && !section.isOver) ? section : findOpenSection(request, section.outer)

/** Runs `work` under the lock, after the request's earlier calls. @throws LOCK_TIMEOUT, LOCK_LOST, SESSION_NOT_FOUND */
export const runLocked = <T>(session: Lockable, work: () => T | PromiseLike<T>): Promise<T> => {
  const [{ request }, outer] = [session, currentSection.getStore()]
  const section: CriticalSection = { request, outer, isOver: false }
  const runSection = async () => {
    try {
      return await currentSection.run(section, work)
    } finally {
      section.isOver = true
      // A nested call still needs the lock, even if nobody awaits it.
      await Promise.allSettled([lastCalls.get(section)])
    }
  }
  const enclosing = findOpenSection(request, outer)
  const runWithLock = () => lockAndRun(session, runSection)
  // A nested call already has the lock. `during` keeps the request's own lock from being released meanwhile.
  const start = enclosing ? runSection : () => session.heldLock?.during(runWithLock) ?? runWithLock()
  const call = Promise.resolve(lastCalls.get(enclosing ?? request)).then(start, start)
  lastCalls.set(enclosing ?? request, call)
  return call
}

const lockAndRun = async <T>(session: Lockable, work: () => Promise<T>): Promise<T> => {
  // Save earlier changes first, so that they merge as usual. If they contain a login, the session to lock may change.
  await session.save()
  const lock = await session.newLock()
  if (lock === undefined) return runAndSave(session, work)
  // Acquire the new lock unless the request already holds one on this session.
  if (session.heldLock?.handle !== lock.handle || !(await session.heldLock.isHeld())) {
    await lock.take(() => {})
    session.saveIn(lock)
  }
  let isLost = false
  try {
    await session.refresh()
    const result = await runAndSave(session, work)
    if (await session.hasEnded()) throw sessionEnded()
    return result
  } catch (error) {
    isLost = isSojournError(error, 'LOCK_LOST')
    throw error
  } finally {
    // After a lost lock, the save before the response must not merge the changes that were just rejected.
    if (!isLost) session.saveIn(undefined)
    await lock.leave()
  }
}

/** Saves even if the function throws, because it may have made a change that must not be lost, such as a new token. */
const runAndSave = async <T>(session: Lockable, work: () => Promise<T>): Promise<T> => {
  try {
    return await work()
  } finally {
    await session.save()
  }
}
