/**
 * Implements `store.follow`, with which a browser reads its own writes in every region (ADR 107).
 *
 * The position of its last write travels in a second cookie. The store's `get` is not told the request, so the wrapper
 * of express-session leaves it here, and the `get` that follows in the same tick takes it.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { type Clock, refuseOption } from '@sojourn/core/internal'
import {
  type FollowCookieScope,
  formatFollowCookie,
  LOGGED_OUT,
  RecentIds,
  readFollowCookie,
  withStatus,
} from '@sojourn/middleware'
import { type FollowOptions, readFollowOptions } from '../options.js'
import type { SessionRequest } from './requests.js'
import type { RequestTracker } from './tracker.js'

/** A request, and the position or `LOGGED_OUT` that it carries for its session. */
export interface FollowedRead {
  readonly request: IncomingMessage
  readonly position: string
}

interface FollowedRequest {
  readonly cookieName: string
  /** The `cookie` object of the session that the request began with. `destroy` removes that from the request. */
  scope?: FollowCookieScope | undefined
}

export class StoreFollowing {
  readonly #tracker: RequestTracker
  readonly #clock: Clock
  readonly #requests = new WeakMap<object, FollowedRequest>()
  /** The ids that this process has ended. A request without a session object may only have dropped that object. */
  #endedIds: RecentIds<true> | undefined
  /** The request that is entering express-session at this moment. */
  #entering: IncomingMessage | undefined

  constructor(tracker: RequestTracker) {
    this.#tracker = tracker
    this.#clock = tracker.settings.clock
  }

  /** @throws INVALID_OPTION */
  wrapMiddleware<M>(middleware: M, options: FollowOptions = {}): M {
    if (typeof middleware !== 'function')
      refuseOption('follow', 'takes the middleware of express-session: app.use(store.follow(session({ store, … })))')
    const { cookie: cookieName } = readFollowOptions(options)
    this.#endedIds ??= new RecentIds()
    const following = (request: IncomingMessage, response: ServerResponse, next: (error?: unknown) => void): void => {
      const followed: FollowedRequest = { cookieName }
      this.#requests.set(request, followed)
      this.#entering = request
      try {
        ;(middleware as typeof following)(request, response, (error) => {
          this.#entering = undefined
          followed.scope = (request as Partial<SessionRequest>).session?.cookie
          next(withStatus(error))
        })
      } finally {
        this.#entering = undefined
      }
    }
    return following as M
  }

  isFollowed(request: object): boolean {
    return this.#requests.has(request)
  }

  /** Returns the position that a read of this id must reach, if it comes from the wrapper and the browser has one. */
  takeRead(sid: string): FollowedRead | undefined {
    const request = this.#entering
    if (request === undefined) return undefined
    this.#entering = undefined
    const position = readFollowCookie(request.headers, this.#requests.get(request)!.cookieName, sid)
    return position === undefined ? undefined : { request, position }
  }

  onEnded(sid: string): void {
    this.#endedIds?.set(sid, true)
  }

  /** Returns the cookies for the response of a request whose saves are done. One that has only read gets none. */
  cookiesFor(request: SessionRequest): readonly string[] {
    const followed = this.#requests.get(request)
    if (followed === undefined) return []
    const position = this.#positionAfter(request)
    const scope = request.session?.cookie ?? followed.scope
    if (position === undefined || scope === undefined) return []
    return [formatFollowCookie(followed.cookieName, { id: request.sessionID, position }, scope, this.#clock.now())]
  }

  #positionAfter({ session, sessionID }: SessionRequest): string | undefined {
    if (!session) return this.#endedIds?.get(sessionID) && LOGGED_OUT
    const saver = this.#tracker.find(session.id, session)?.saver
    return saver?.hasWritten ? saver.live?.written : undefined
  }
}
