/**
 * Implements `store.follow`, with which a browser reads its own writes in every region without waiting for them.
 *
 * A second cookie carries the position of the browser's last write. The store's `get` needs that cookie, so the wrapper
 * offers it the request (`wrappers.ts`).
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import {
  type FollowCookieScope,
  formatFollowCookie,
  LOGGED_OUT,
  readCookieFor,
  readFollowCookie,
} from '@sojourn/identity'
import { bringsFollowCookie, takesFollowCookie } from '../cookies/follow.js'
import { keepsSessionOpen } from '../drafts/field-uses.js'
import { inspecting } from '../drafts/watched-fields.js'
import { withStatus } from '../error-status.js'
import { reportDrop } from '../request/drops.js'
import type { RequestRead } from '../request/read.js'
import { RecentIds } from '../source/recent-ids.js'
import { isHoldable, omitCookie } from './cookie-hooks.js'
import { type FollowOptions, readFollowOptions } from './options.js'
import { requestOf, type StoreRequest } from './requests.js'
import { openStandIn, type StandIn, type StandInStore } from './stand-ins.js'
import type { RequestTracker } from './tracker.js'
import { checkMiddleware, type Middleware, PendingRead } from './wrappers.js'

interface FollowedRequest {
  readonly cookieName: string
  /** The `cookie` object of the session that the request began with. `destroy` removes that from the request. */
  scope?: FollowCookieScope | undefined
  /** The id in the cookie, if its last write has not arrived. */
  missingId?: string
  standIn?: StandIn
  /** True if the request has brought the cookie, until its response has got the next one. */
  isFollowed?: boolean
}

type HttpRequest = IncomingMessage & StoreRequest

const saltCookieOf = ({ cookieName }: FollowedRequest): string => `${cookieName}.guest`

export class StoreFollowing {
  readonly #tracker: RequestTracker
  readonly #store: StandInStore
  readonly #onStandIn: (standIn: StandIn) => void
  readonly #requests = new WeakMap<object, FollowedRequest>()
  /**
   * The ids that this process has ended recently. They tell a logout from a request that has merely dropped its session
   * object, because both are left without one.
   */
  #endedIds: RecentIds<true> | undefined
  /** The request that is entering express-session at this moment. */
  readonly #pendingRead = new PendingRead<IncomingMessage>()

  constructor(store: StandInStore, tracker: RequestTracker, onStandIn: (standIn: StandIn) => void) {
    this.#store = store
    this.#onStandIn = onStandIn
    this.#tracker = tracker
  }

  /** @throws INVALID_OPTION */
  wrapMiddleware<M>(middleware: M, options: FollowOptions = {}): M {
    checkMiddleware('follow', middleware)
    const { cookie: cookieName } = readFollowOptions(options)
    this.#endedIds ??= new RecentIds()
    const following: Middleware = (request, response, next) => {
      // The store finds the response through the request. Express links the two, but Connect and node:http do not.
      ;(request as { res?: ServerResponse }).res ??= response
      const followed: FollowedRequest = { cookieName }
      this.#requests.set(request, followed)
      this.#pendingRead.offer(request, middleware, request, response, (error) => {
        followed.scope = (request as Partial<StoreRequest>).session?.cookie
        const { missingId } = followed
        if (error || missingId === undefined || missingId === (request as HttpRequest).sessionID)
          next(withStatus(error))
        else this.#useStandIn(request as HttpRequest, followed).then(next, (failure) => next(withStatus(failure)))
      })
    }
    return following as M
  }

  async #useStandIn(request: HttpRequest, followed: FollowedRequest): Promise<void> {
    const salt = readCookieFor(request.headers, saltCookieOf(followed), followed.missingId!)
    followed.standIn = await openStandIn(this.#store, request, followed.missingId!, salt)
    this.#onStandIn(followed.standIn)
  }

  /** Returns true if the browser's next request will name a save of this session object. A stand-in has no position. */
  isFollowed(session: object): boolean {
    const request = requestOf(session)
    const followed = request && this.#requests.get(request)
    return followed?.isFollowed === true && followed.standIn === undefined
  }

  /** Returns the position that a read of this id must reach, if it comes from the wrapper and the browser has one. */
  takeRead(sid: string): RequestRead | undefined {
    const request = this.#pendingRead.take()
    if (request === undefined) return undefined
    const followed = this.#requests.get(request)!
    const position = readFollowCookie(request.headers, followed.cookieName, sid)
    const canSetCookies = isHoldable((request as HttpRequest).res) && !keepsSessionOpen(request)
    followed.isFollowed = canSetCookies && bringsFollowCookie(request, followed.cookieName, sid)
    const onOutOfReach = () => {
      // A stand-in needs a further cookie.
      if (takesFollowCookie(request)) followed.missingId = sid
    }
    return position === undefined ? undefined : { request, after: position, onOutOfReach }
  }

  onEnded(sid: string): void {
    this.#endedIds?.set(sid, true)
  }

  /** Returns the cookies to send once a request's saves are done. A request that has only read gets no new position. */
  cookiesFor(request: StoreRequest): readonly string[] {
    const followed = this.#requests.get(request)
    const scope = request.session?.cookie ?? followed?.scope
    if (followed) followed.isFollowed = false
    if (followed === undefined || scope === undefined || !takesFollowCookie(request as HttpRequest)) return []
    const { cookieName, standIn } = followed
    const { clock, onDropped } = this.#tracker.settings
    const { sessionID, headers } = request as HttpRequest
    const format = (name: string, id: string, value: string | undefined) =>
      value === undefined ? [] : [formatFollowCookie(name, { id, position: value }, scope, clock.now())]
    const position = this.#positionAfter(request)
    if (standIn?.id === sessionID && !this.#mayHaveChangedUser(request)) {
      omitCookie(request, sessionID)
      if (position === LOGGED_OUT) return format(cookieName, standIn.missingId, position)
      return format(saltCookieOf(followed), standIn.missingId, position && standIn.salt)
    }
    const cookies = format(cookieName, sessionID, position)
    if (readCookieFor(headers, saltCookieOf(followed), sessionID) === '') return cookies
    // The browser's own session has arrived, so the data of its stand-in is lost.
    reportDrop('away', onDropped)
    return [...cookies, ...format(saltCookieOf(followed), sessionID, '')]
  }

  /**
   * Returns true if the app may have logged a user in or out in a stand-in session. The stand-in must then replace the
   * browser's session cookie, or the previous user would be back when the missing session arrives.
   *
   * Without `subject`, any field may be a login. With it, a field that is null, false or empty may be a logout.
   */
  #mayHaveChangedUser({ session, sessionID }: StoreRequest): boolean {
    if (!session) return false
    const values = inspecting(() => Object.entries(session)).flatMap(([name, value]): unknown[] =>
      name === 'cookie' ? [] : [value],
    )
    if (!this.#tracker.settings.subject) return values.length > 0
    const isLoggedIn = this.#tracker.find(sessionID, session)?.sessionRequest.live?.subject !== undefined
    return isLoggedIn || values.some((value) => value === null || value === false || value === '')
  }

  #positionAfter({ session, sessionID }: StoreRequest): string | undefined {
    if (!session) return this.#endedIds?.get(sessionID) && LOGGED_OUT
    const sessionRequest = this.#tracker.find(session.id, session)?.sessionRequest
    return sessionRequest?.hasWritten ? sessionRequest.live?.written : undefined
  }
}
