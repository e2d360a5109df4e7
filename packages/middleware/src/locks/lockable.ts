/**
 * Implements `withLock`: takes the session's lock, reloads the session, runs a function, saves, and releases the lock.
 * A nested call runs under the outer call's lock. Parallel calls of one request run one after the other.
 *
 * No abort, response or `save()` releases the lock early, because the function may have spent a token whose replacement
 * must be saved.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import { allSettled, isSojournError, type MaybePromise, SojournError, warnOnce } from '@sojourn/core/internal'
import type { Fields } from '../drafts/watched-fields.js'
import type { SessionRequest } from '../request/session-request.js'
import { idIn } from '../request/session-state.js'
import { type OpenSessions, writesAllFields } from '../source/store-calls.js'
import { lockTimeoutError, RequestLock, type RequestLockSettings } from './request-lock.js'

/** A request as `withLock` sees it. The middleware and `SojournStore` each provide that. */
export interface Lockable {
  /** Identifies the request: all its calls see the same object. */
  readonly request: object
  readonly sessions: OpenSessions
  readonly settings: RequestLockSettings & { readonly atomic: readonly string[] }
  /** The lock that the whole request took because of the option `lock`. It may have been released or lost since. */
  readonly requestLock: RequestLock | undefined
  /** Returns the request's session, if it has one, and the app's object for it. A login or logout may replace both. */
  current(): { readonly sessionRequest: SessionRequest; readonly session: Fields } | undefined
  save(): Promise<void>
  /** Returns true if another request has ended the session, so the last save may have been dropped. */
  hasEnded(): MaybePromise<boolean>
  /** Called with an id that has turned out to open nothing. */
  onEnded?(id: string): void
}

/** Creates a lock for one `withLock` call, without acquiring it. Undefined if the session is not stored. */
const newLock = async ({ current, sessions, settings }: Lockable): Promise<RequestLock | undefined> => {
  await current()?.sessionRequest.queue.saving
  const found = current()?.sessionRequest.live
  return found && new RequestLock(await sessions(), found.handle, settings, {})
}

const hasEdits = (lockable: Lockable): boolean => {
  const current = lockable.current()
  return current?.sessionRequest.draft.hasChanges(current.session) === true
}

/** Reads the session again, after the earlier saves. See `Draft.refresh`. @throws SESSION_NOT_FOUND */
const refresh = async (lockable: Lockable, dropsEdits: boolean): Promise<boolean> => {
  const { sessionRequest, session } = lockable.current() ?? {}
  if (!sessionRequest || !session) throw sessionEnded()
  return sessionRequest.queue.run(async () => {
    const found = await sessionRequest.readAgain()
    const id = idIn(sessionRequest.state)
    if (!found && id) lockable.onEnded?.(id)
    if (!found || lockable.current()?.sessionRequest !== sessionRequest) throw sessionEnded()
    return sessionRequest.draft.refresh(session, found, dropsEdits)
  })
}

/**
 * By request: the lock that `withLock` has taken for its critical section. The request's saves run under that one,
 * instead of under `requestLock`.
 */
const sectionLocks = new WeakMap<object, RequestLock>()

export const sectionLockOf = (request: object): RequestLock | undefined => sectionLocks.get(request)

const ATOMIC_WARNING =
  "withLock cannot protect a session with atomic: ['']. A request without the lock writes all fields, and so can bring back a token that was just refreshed. Name only the dependent fields in atomic, or set lock"

/** Returns the error for a `withLock` whose session is gone. */
const sessionEnded = (): SojournError =>
  new SojournError('SESSION_NOT_FOUND', 'withLock: the session has ended, or a login has changed its id')

/** One running function that the app passed to `withLock`. */
interface CriticalSection {
  readonly request: object
  readonly outer: CriticalSection | undefined
  isOver: boolean
}

/** The section in which the caller runs. A nested call must not wait for the outer one, but a parallel call must. */
const currentSection = new AsyncLocalStorage<CriticalSection>()

/** Resolves when the `withLock` calls of a request or section have settled. The next call there waits for that. */
const lastCalls = new WeakMap<object, Promise<unknown>>()

/** Returns the innermost section of this request that is still running. */
const findOpenSection = (request: object, section: CriticalSection | undefined): CriticalSection | undefined =>
  !section || (section.request === request && !section.isOver) ? section : findOpenSection(request, section.outer)

/** Runs `work` under the lock, after the request's earlier calls. @throws LOCK_TIMEOUT, LOCK_LOST, SESSION_NOT_FOUND */
export const runLocked = <T>(session: Lockable, work: () => T | PromiseLike<T>): Promise<T> => {
  const { request } = session
  const outer = currentSection.getStore()
  const section: CriticalSection = { request, outer, isOver: false }
  const runSection = async () => {
    try {
      return await currentSection.run(section, work)
    } finally {
      section.isOver = true
      // A nested call still needs the lock, even if nobody awaits it.
      await lastCalls.get(section)
    }
  }
  const enclosing = findOpenSection(request, outer)
  const calledAt = session.settings.clock.monotonic()
  const runWithLock = () => lockAndRun(session, runSection, calledAt)
  // A nested call already has the lock. `during` keeps the request's own lock from being released meanwhile.
  const start = enclosing ? runSection : () => session.requestLock?.during(runWithLock) ?? runWithLock()
  const earlierCalls = lastCalls.get(enclosing ?? request)
  const call = waitFor(earlierCalls, session.settings).then(start)
  lastCalls.set(enclosing ?? request, allSettled([earlierCalls, call]).then(noop))
  return call
}

const noop = () => {}

/** Waits for a request's earlier calls, which may be waiting for this one. @throws LOCK_TIMEOUT */
const waitFor = (earlierCalls: Promise<unknown> | undefined, { clock, lockTimeout }: RequestLockSettings) =>
  new Promise<void>((resolve, reject) => {
    if (earlierCalls === undefined) return resolve()
    const timer = clock.after(lockTimeout, () => reject(lockTimeoutError(lockTimeout)))
    timer.hold()
    void earlierCalls.then(() => resolve(timer.cancel()))
  })

/** Takes the lock of the request's session, and runs `work` on its current data. */
const lockAndRun = async <T>(session: Lockable, work: () => Promise<T>, calledAt: number): Promise<T> => {
  // No other request can have changed a session that is not stored yet, so its first save needs no lock.
  const lock = (await newLock(session)) ?? (await session.save().then(() => newLock(session)))
  if (lock === undefined) {
    if (await session.hasEnded()) throw sessionEnded()
    return runAndSave(session, work)
  }
  const { request, sessions, settings } = session
  const writesAll = !session.requestLock && writesAllFields(await sessions(), settings.atomic)
  if (writesAll) warnOnce('SOJOURN_ATOMIC_LOCK', ATOMIC_WARNING)
  // If the whole request still owns the lock of this session, the call runs under that.
  const requestLock = session.requestLock?.handle === lock.handle ? session.requestLock : undefined
  const lastLock = sectionLockOf(request) ?? session.requestLock
  const usesRequestLock = (await requestLock?.isOwned()) === true
  if (!usesRequestLock) await lock.acquire(calledAt)
  let isLost = false
  try {
    // The request's earlier edits depend on what it has read, so they take their place before it gets newer data.
    // An atomic session has no order, and its save would bring back the old values.
    if (lastLock === undefined && !writesAll && hasEdits(session)) await session.save()
    // After a lost lock, the rejected changes are dropped, so that the call begins afresh.
    const dropsEdits = lastLock?.wasWriteRejected === true
    const hasConflict = !(await refresh(session, dropsEdits))
    requestLock?.forgetRejection()
    sectionLocks.delete(request)
    // If the whole request had the lock and has lost it, reject edits that would overwrite those of another request.
    if (hasConflict && !usesRequestLock) requestLock?.rejectConflict()
    if (!usesRequestLock) sectionLocks.set(request, lock)
    // Any remaining edits are saved now. They may contain a login, which can lead to another session.
    await session.save()
    const isSameSession = (await newLock(session))?.handle === lock.handle
    if (isSameSession) {
      // The save has merged the conflicting fields, and `work` must see the result.
      if (hasConflict) await refresh(session, /* dropsEdits */ false)
      const result = await runAndSave(session, work)
      if (await session.hasEnded()) throw sessionEnded()
      return result
    }
  } catch (error) {
    isLost = isSojournError(error, 'LOCK_LOST')
    throw error
  } finally {
    // After a lost lock, the save before the response must not merge the changes that were just rejected.
    if (!isLost && sectionLockOf(request) === lock) sectionLocks.delete(request)
    await lock.leave()
  }
  // The request has another session now, so start again with the lock of that.
  return lockAndRun(session, work, calledAt)
}

/** Runs the app's function, and saves even if it throws. It may have got a new token, which must not be lost. */
const runAndSave = async <T>(session: Lockable, work: () => Promise<T>): Promise<T> => {
  try {
    return await work()
  } finally {
    await session.save()
  }
}
