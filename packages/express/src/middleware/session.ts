/** Sojourn's own session middleware for Express, Connect and plain Node.js servers. It needs no express-session. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { type AnyData, isThenable, refuseOption, rejectOnThrow, SojournError } from '@sojourn/core/internal'
import {
  holdResponse,
  isUpgrade,
  type MiddlewareOptions,
  type RequestSession,
  SessionMiddleware,
} from '@sojourn/middleware'
import { useDictionaryMode } from '../dictionary-mode.js'
import { isAnsweredPoll, isHandshake, isSocket, sendByStub } from '../handshake.js'
import type { SojournStoreOptions } from '../options.js'
import { SojournStore } from '../store/sojourn-store.js'
import { defineSessionId, ExpressSession } from './members.js'

type Next = (error?: unknown) => void

const READ = Symbol.for('sojourn.read')

interface SessionRequest extends IncomingMessage {
  /**
   * The read of the session, until it has succeeded. Sockets run the middleware on one handshake for each namespace or
   * subscription, so a further call can arrive during the read, or after its failure.
   */
  [READ]?: Promise<unknown> | 'failed' | undefined
  session?: unknown
  sessionStore?: unknown
}

type ExpressRequest = Parameters<SojournStore['createSession']>[0]

/** `request.sessionStore`, with which apps read or end other sessions by their ids. */
class StoreOfMiddleware extends SojournStore {
  static override readonly isOfMiddleware = true

  constructor(options: SojournStoreOptions) {
    super(options)
    Object.defineProperty(this, 'generate', { value: (request: ExpressRequest) => void this.regenerate(request) })
  }

  override regenerate(request: ExpressRequest, callback?: (error?: unknown) => void): this {
    request.session.regenerate(callback!)
    return this
  }

  /**
   * Builds the result of `load`. It refuses a real request, because the middleware would save that as a second login.
   */
  override createSession(...[request, data]: Parameters<SojournStore['createSession']>) {
    if ('headers' in request)
      throw new SojournError(
        'INVALID_OPTION',
        "createSession cannot change a request's session. Send its cookie, or call sessionStore.load",
      )
    return super.createSession(request, data)
  }
}

const createSessionStore = (middleware: SessionMiddleware, options: MiddlewareOptions): StoreOfMiddleware => {
  const { counters, atomic, merge, subject, auth, clock, adoptFrom } = options
  const adoptionOptions = { adoptFrom: adoptFrom?.from, adoptTimeout: adoptFrom?.timeoutMs }
  return new StoreOfMiddleware({
    sessions: middleware.source.get,
    counters,
    atomic,
    merge,
    subject,
    auth,
    clock,
    ...adoptionOptions,
  })
}

/**
 * Middleware that gives each request its session as `request.session`, and saves the changes before the response.
 *
 * @example app.use(session({ sessions: await openRegion({ region: 'eu', location: './data/eu' }) }))
 * @throws INVALID_OPTION
 */
export const session = <T extends object = AnyData>(options: MiddlewareOptions<NoInfer<T>>) => {
  const middleware = new SessionMiddleware(options, ExpressSession)
  const sessionStore = createSessionStore(middleware, options)
  return middleware.source.handOut((request: IncomingMessage, response: ServerResponse, next: Next): void => {
    if (typeof next !== 'function')
      refuseOption(
        'session',
        "is middleware for Express, and got no `next`. Import your framework's, such as sojourn/koa",
      )
    const sessionRequest: SessionRequest = request
    useDictionaryMode(request)
    const read = sessionRequest[READ]
    const isRetry = read === 'failed' && isSocket(request, response)
    if (!middleware.tagOnce(request) && !isRetry) {
      if (isThenable(read)) read.then(() => next(), next)
      else next()
      return
    }
    if (sessionRequest.sessionStore !== undefined)
      refuseOption(
        'adoptFrom',
        'express-session has already given this request a session. Remove it, and take its sessions over with this option',
      )
    const isStub = isHandshake(request, response)
    const onOpened = (requestSession: RequestSession) => {
      sessionRequest[READ] &&= undefined
      sessionRequest.sessionStore = sessionStore
      defineSessionId(request, requestSession)
      const save = (isLate: boolean) => requestSession.close((sessionRequest.session ?? null) as object | null, isLate)
      if (isStub || isUpgrade(request)) requestSession.withoutResponse()
      else if (isAnsweredPoll(request, response)) requestSession.pinId()
      if (!isStub)
        holdResponse(
          response,
          save,
          next,
          () => requestSession.failureCookies(),
          console.error,
          middleware.cacheControl,
        )
      next()
    }
    const setSession = (session: unknown) => {
      sessionRequest.session = session
    }
    const opened = rejectOnThrow(() =>
      middleware.open(request, setSession, isStub ? sendByStub(response) : undefined, isSocket(request, response)),
    )
    if (isThenable(opened)) {
      sessionRequest[READ] = opened
      opened.then(onOpened, (error: unknown) => {
        sessionRequest[READ] = 'failed'
        next(error)
      })
    } else onOpened(opened)
  })
}
