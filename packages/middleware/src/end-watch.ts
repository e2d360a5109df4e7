/** Tells the signals of a process when their sessions end, with one call to the store for all of them (ADR 66). */
import {
  type Clock,
  isSojournError,
  type MaybePromise,
  type RecentEnds,
  type SessionKey,
  SojournError,
  sleep,
  warnOnce,
} from '@sojourn/core/internal'
import type { SessionCalls } from './sessions.js'

/** Leaves more than half of the promised second to the way from another region. */
const PAUSE_MS = 400
/** Without `recentEnds`, the pause grows by this for each session, which bounds the load on the store. */
const PAUSE_A_SESSION_MS = 1
/** Leaves room for the app's own calls. */
const CHECKS_AT_ONCE = 128

type Open = () => MaybePromise<SessionCalls>

export class EndWatch {
  readonly #open: Open
  readonly #clock: Clock
  readonly #controllers = new Map<SessionKey, readonly WeakRef<AbortController>[]>()
  readonly #lasting = new Map<SessionKey, AbortController>()
  /** Watched sessions that may have ended. Only `isLive` decides. */
  readonly #unchecked = new Set<SessionKey>()
  readonly #released = new FinalizationRegistry<SessionKey>((handle) => {
    const left = this.#controllers.get(handle)?.filter((each) => each.deref())
    if (left?.length) this.#controllers.set(handle, left)
    else this.#forget(handle)
  })
  #isRunning = false

  constructor(open: Open, clock: Clock) {
    this.#open = open
    this.#clock = clock
  }

  /** The session is watched until it ends, or until nothing else refers to the controller. */
  add(handle: SessionKey, controller: AbortController): void {
    // `concat` leaves no spare room in the array.
    this.#controllers.set(handle, (this.#controllers.get(handle) ?? []).concat(new WeakRef(controller)))
    this.#released.register(controller, handle)
    this.#unchecked.add(handle)
    if (!this.#isRunning) void this.#run()
  }

  /** Returns the signal that all callers without a socket share, which is kept until the session ends. */
  lasting(handle: SessionKey): AbortSignal {
    const controller = this.#lasting.get(handle) ?? new AbortController()
    if (!this.#lasting.has(handle)) this.add(handle, controller)
    this.#lasting.set(handle, controller)
    return controller.signal
  }

  #forget(handle: SessionKey): void {
    this.#lasting.delete(handle)
    this.#controllers.delete(handle)
    this.#unchecked.delete(handle)
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    for (let since: readonly string[] = []; this.#controllers.size > 0; ) {
      let pauseMs = PAUSE_MS
      try {
        const sessions = await this.#open()
        const ends = await recentEnds(sessions, since)
        since = ends?.positions ?? []
        for (const handle of ends?.handles ?? this.#controllers.keys())
          if (this.#controllers.has(handle)) this.#unchecked.add(handle)
        if (!ends) pauseMs = Math.max(PAUSE_MS, this.#controllers.size * PAUSE_A_SESSION_MS)
        await this.#checkAll(sessions)
      } catch {
        // An outage is no logout. The next round goes on from the same positions, and requests report the error.
      }
      await sleep(this.#clock, pauseMs)
    }
    this.#isRunning = false
  }

  /** A session whose check fails stays unchecked, and does not stop the others. */
  async #checkAll(sessions: SessionCalls): Promise<void> {
    const handles = [...this.#unchecked]
    for (let at = 0; at < handles.length; at += CHECKS_AT_ONCE)
      await Promise.allSettled(handles.slice(at, at + CHECKS_AT_ONCE).map((handle) => this.#check(sessions, handle)))
  }

  async #check(sessions: SessionCalls, handle: SessionKey): Promise<void> {
    if (await sessions.isLive(handle)) return void this.#unchecked.delete(handle)
    const controllers = this.#controllers.get(handle)?.map((each) => each.deref()) ?? []
    this.#forget(handle)
    const reason = new SojournError('SESSION_NOT_FOUND', 'the session has ended or expired')
    for (const controller of controllers) controller?.abort(reason)
  }
}

/** Undefined if the store has no such call. */
const recentEnds = async (sessions: SessionCalls, since: readonly string[]): Promise<RecentEnds | undefined> =>
  sessions.recentEnds?.({ since }).catch((error: unknown) => {
    if (!isSojournError(error, 'LINK_VERSION')) throw error
    warnOnce(
      'SOJOURN_END_SIGNAL',
      'endSignal checks each session separately, at most 1,000 a second, because a server or a process of the region runs an older version. Upgrade it',
    )
    return undefined
  })
