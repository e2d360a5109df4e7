/**
 * Resolves the option `sessions` to a session store: a region or a client. The app may pass the store, a promise of it,
 * or a function that opens it. This file decides when that function is called, and when its result is closed.
 */
import {
  callOpener,
  isLongLived,
  isProduction,
  isShared,
  isThenable,
  type MaybePromise,
  node,
  portRule,
  refuseOption,
  reportSubjectUse,
  type SessionApi,
  SojournError,
  type SubjectUse,
  systemClock,
  typedOption,
  warnOnce,
} from '@sojourn/core/internal'
import { statusOf, withStatus, withTokenStatus } from '../error-status.js'
import { watchRequests } from '../frameworks/framework-server.js'
import type { OpenSessions, Sessions } from './store-calls.js'
import { type StoppableStore, StoreUse } from './store-use.js'

/** A region or a client, a promise of it, or a function that opens it. */
export type SessionsOption = SessionApi | PromiseLike<SessionApi> | (() => MaybePromise<SessionApi>)

type OpenStore = Sessions & StoppableStore

export interface ShutdownHooks {
  /** For the hook that runs before the framework waits for its open requests. */
  readonly drain: () => void
  /** For the hook that runs after the last request. */
  readonly release: () => Promise<void>
}

/** The functions with which every adapter hands out its store. They need no `this`. */
export interface SessionsAccess<Default extends SessionApi = SessionApi> {
  /**
   * Returns the region or client, for health checks, metrics and the session API. It opens it if necessary.
   * @example await (await sessions()).endSubject('ada')
   * @throws INVALID_OPTION during a build; the errors of opening
   */
  readonly sessions: <S extends SessionApi = Default>() => Promise<S>
  /**
   * Begins the stop, as `Region.drain` does, unless another middleware in this process still serves. Requests are
   * served until `close`.
   * @example process.once('SIGTERM', drain)
   */
  readonly drain: () => void
  /**
   * Closes the region or client, unless another middleware in this process still uses it. Call it after the last
   * request.
   * @example server.close(close)
   */
  readonly close: () => Promise<void>
}

const OPEN_SESSIONS_RULE = {
  ...portRule('open', 'save'),
  allowed: 'an open region or a client, a promise of one, or a function that opens one',
}

export const SESSIONS_RULE = typedOption<SessionsOption>('SessionsOption', {
  allowed: OPEN_SESSIONS_RULE.allowed,
  takes: (value, name, owner) =>
    typeof value === 'function' || isThenable(value) || OPEN_SESSIONS_RULE.takes(value, name, owner),
})

/** After a failure, requests that need no session leave this much time between their attempts to open the store. */
const RETRY_PAUSE_MS = 1_000

/** Returns true while Next.js, SvelteKit or React Router build an app, for which they load it and send it requests. */
export const isBuilding = (): boolean =>
  node?.env.NEXT_PHASE === 'phase-production-build' || !!(node?.env.SVELTEKIT_FORK || node?.env.IS_RR_BUILD_REQUEST)

/** Nitro's build marks its requests with this header. */
export const PRERENDER_HEADER = 'x-nitro-prerender'

/** The sources by their `get`, which adapters may pass as `sessions` again. */
const sources = new WeakMap<object, SessionsSource>()

/** The sources that are neither open nor closed. The first request of any server in the process starts them. */
const unopened = new Set<SessionsSource>()

/**
 * Starts to open all unopened stores, at any HTTP request of the process. A passive region may get only health checks,
 * which never reach the middleware, and it must still open in order to replicate.
 */
const startUnopened = ({ request }: { readonly request: { readonly headers: object } }): void => {
  if (unopened.size > 0 && !(PRERENDER_HEADER in request.headers)) for (const source of unopened) source.start()
}

/** Gives an error of opening the status 500 or above. It is never the visitor's fault. */
const asServerError = (error: unknown): never => {
  throw error instanceof SojournError && statusOf(error) < 500 ? withStatus(error, 500) : withTokenStatus(error)
}

/** Opens a store once, and closes it. A failure to open is not cached. */
export class SessionsSource {
  readonly #option: SessionsOption
  #store: OpenStore | undefined
  #opening: Promise<OpenStore> | undefined
  #isDraining = false
  #isClosed = false
  /** True if the app can drain and close the store through this source. */
  #stopsStore = false
  #use: StoreUse | undefined
  readonly #subjectUse: Partial<SubjectUse> = {}
  /** True if another source stops the store (see {@link borrow}). */
  #isBorrowed = false
  /** The earliest time, by the monotonic clock, at which {@link start} tries again after a failure. */
  #retryAtMs = 0
  /** Throws if the open store does not suit the adapter, so that a health check fails, too. */
  check: ((store: Sessions) => unknown) | undefined

  /** Returns the source for the option `sessions`. If that is the `get` of a source, it returns that source. */
  static of(option: SessionsOption): SessionsSource {
    return sources.get(option) ?? new SessionsSource(option)
  }

  /** Returns the option `sessions` for an adapter within another one, which stops the store for both. */
  static borrow(store: SessionApi): OpenSessions {
    const source = new SessionsSource(store)
    source.#isBorrowed = true
    return source.get
  }

  private constructor(option: SessionsOption) {
    this.#option = isThenable(option) ? Promise.resolve(option as PromiseLike<OpenStore>) : option
    sources.set(this.get, this)
    if (isThenable(option)) this.#openInBackground()
    else if (typeof option !== 'function') this.#store = option as OpenStore
    // Only in production does any request open the store. A test run, for example, has many apps that it never serves.
    else if (isLongLived && isProduction()) {
      unopened.add(this)
      watchRequests(startUnopened)
    }
  }

  /** The store, if it is open. */
  get store(): Sessions | undefined {
    return this.#store
  }

  /** Returns the store, synchronously once it is open. */
  readonly get: OpenSessions = () => {
    if (this.#store) return this.#store
    this.#opening ??= this.#open()
      .catch(asServerError)
      .finally(() => {
        this.#opening = undefined
      })
    return this.#opening
  }

  /** Like {@link get}, for the app. It refuses during a build, and runs the adapter's `check`. */
  readonly sessions = async <S extends SessionApi>(): Promise<S> => {
    if (typeof this.#option === 'function' && isBuilding())
      refuseOption('sessions', 'does not open during a build. Ask for it only while the app serves requests')
    const store = await this.get()
    this.check?.(store)
    return store as SessionApi as S
  }

  /** Tells the store, now or once it is open, whether an adapter has the option `subject`. */
  declareSubject(hasSubject: boolean): void {
    this.#subjectUse[hasSubject ? 'isUsed' : 'isMissing'] = true
    if (this.#store) reportSubjectUse(this.#store, this.#subjectUse)
  }

  /** Adds `sessions`, `drain` and `close` to the object that an adapter returns. */
  handOut<H extends object, S extends SessionApi = SessionApi>(adapter: H): H & SessionsAccess<S> {
    this.#countUse()
    return Object.assign(adapter, { sessions: this.sessions, drain: this.drain, close: this.close })
  }

  async #open(): Promise<OpenStore> {
    if (this.#isClosed)
      throw new SojournError('REPLICA_CLOSED', 'the sessions were closed. Close them only after the last request')
    const option = this.#option
    const store = (await (typeof option === 'function' ? callOpener(option) : option)) as OpenStore
    if (!OPEN_SESSIONS_RULE.takes(store, 'sessions', 'session'))
      refuseOption('sessions', 'gave neither a region nor a client. Return the result of openRegion or connect')
    if (typeof option === 'function') warnIfReopened(option, store)
    unopened.delete(this)
    this.#store = store
    reportSubjectUse(store, this.#subjectUse)
    if (this.#stopsStore) this.#countUse()
    return store
  }

  /** Begins to open the store for a request that needs no session, so that a passive region replicates, too. */
  start(): void {
    if (this.#store || this.#opening || this.#isClosed || !isLongLived || isBuilding()) return
    if (this.#retryAtMs === 0 || systemClock.monotonic() >= this.#retryAtMs) this.#openInBackground()
  }

  #openInBackground(): void {
    this.sessions().catch((error: unknown) => {
      this.#retryAtMs = systemClock.monotonic() + RETRY_PAUSE_MS
      warnOnce(
        'SOJOURN_NOT_OPENED',
        `\`sessions\` did not open, so requests that need a session fail: ${error}. Correct the cause. A function is called again at the next request; after a failed promise, restart the app`,
      )
    })
  }

  /** Counts this app among those that use the store, now or as soon as the store is open. */
  #countUse(): void {
    if (this.#isBorrowed) return
    this.#stopsStore = true
    if (this.#store === undefined || this.#use) return
    this.#use = new StoreUse(this.#store)
    if (this.#isDraining) this.#use.drain()
  }

  readonly drain = (): void => {
    this.#isDraining = true
    this.#use?.drain()
  }

  readonly close = (): Promise<void> => this.#release(() => true)

  /**
   * Ends this app's use of the store.
   * @param closes returns true if the store is to be closed after its last use
   */
  async #release(closes: (store: OpenStore) => boolean): Promise<void> {
    this.#isClosed = true
    unopened.delete(this)
    const store = this.#store ?? (await this.#opening?.catch(() => undefined))
    this.#countUse()
    if (store) await this.#use?.release(closes(store))
  }

  /**
   * Returns the functions for a framework's shutdown hooks. They stop only the result of the app's function, and only
   * if no other app in this process still uses it.
   * @param stopsAny false to stop only a region that the function has opened itself
   */
  shutdownHooks(stopsAny: boolean): ShutdownHooks {
    this.#countUse()
    const isOwn = (store: OpenStore) => typeof this.#option === 'function' && (stopsAny || isShared(store))
    return {
      drain: () => {
        if (this.#store && isOwn(this.#store)) this.drain()
      },
      release: () => this.#release(isOwn),
    }
  }
}

/** Returns a function that opens the store on its first call, and then caches it. */
export const openOnce = (option: SessionsOption): OpenSessions => SessionsSource.of(option).get

/** After one function has opened this many clients or regions in memory, the app probably has a bug. */
const REOPEN_WARNING_THRESHOLD = 10

/** By the source text of each function: its latest result, and the number of results before it. */
const lastOpenBySource = new Map<string, { readonly store: WeakRef<object>; readonly repeats: number }>()

/** Warns if the same function keeps opening new clients or regions, as when an app makes a middleware per request. */
const warnIfReopened = (open: () => unknown, store: object): void => {
  // A shared region is opened once, however often the function runs. Edge runtimes must open a client per request.
  if (isShared(store) || !isLongLived) return
  const last = lastOpenBySource.get(String(open))
  const repeats = last ? last.repeats + Number(last.store.deref() !== store) : 0
  lastOpenBySource.set(String(open), { store: new WeakRef(store), repeats })
  if (repeats >= REOPEN_WARNING_THRESHOLD)
    warnOnce(
      `SOJOURN_OPENED_AGAIN: ${open.name}`,
      'each middleware or store calls the function in `sessions`, and one function has now opened many clients or regions. If you make a middleware for each request or tenant, open the sessions once, and give all of them that result',
    )
}
