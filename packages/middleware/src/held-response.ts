/**
 * Holds back a Node.js response until its session is saved, so the browser's next request sees the changes.
 *
 * The response's sending methods are replaced. The app's first call of one starts the save, and all calls are queued
 * until it finishes. Then the cookies are added and the calls replayed. A streamed response is held a second time, at
 * its end. If a save fails, the queued calls are dropped so that an error handler can respond instead.
 */
import type { ServerResponse } from 'node:http'
import { types } from 'node:util'
import { type MaybePromise, rejectOnThrow, systemClock } from '@sojourn/core/internal'
import { withStatus } from './middleware.js'
import { makePrivate, type ResponseHeaders, shouldSkipCookies } from './shared-caches.js'

/** The methods that send the headers, directly or implicitly. */
const SENDING_METHODS = ['writeHead', 'flushHeaders', 'write', 'end'] as const

/** Headers that describe the app's body, and must not be sent with an error response. */
const BODY_HEADERS = ['content-encoding', 'content-length', 'content-disposition']

const HOLD = Symbol('sojourn.hold')

type Send = (...args: unknown[]) => unknown
type SendingMethods = Record<(typeof SENDING_METHODS)[number], Send>
/** `flush` is added by the compression middleware. */
type HeldResponse = ServerResponse & { [HOLD]: ResponseHold; flush?: Send }

/** All responses share these functions. Closures would give each its own hidden class, which slows frameworks down. */
const INTERCEPTORS = Object.fromEntries(
  SENDING_METHODS.map((name) => [
    name,
    function (this: HeldResponse, ...args: unknown[]) {
      return this[HOLD].intercept(name, args)
    },
  ]),
) as unknown as SendingMethods

type QueuedCall = [name: keyof SendingMethods | 'flush', args: unknown[]]

function flush(this: HeldResponse, ...args: unknown[]) {
  this[HOLD].intercept('flush', args)
}

/** Mimics Node.js's own error, which apps recognize by its code. */
class HeadersSentError extends Error {
  readonly code = 'ERR_HTTP_HEADERS_SENT'
}

const throwHeadersSent = (): never => {
  throw new HeadersSentError('Cannot set headers after they are sent to the client')
}

const HEADERS_SENT: PropertyDescriptor & ThisType<HeldResponse> = {
  configurable: true,
  get() {
    return this[HOLD].isHeld || Reflect.get(Object.getPrototypeOf(this), 'headersSent', this)
  },
}

/**
 * Makes a held response look as if its headers were sent, so that the app does not respond a second time.
 * @returns a function that undoes this
 */
const simulateHeadersSent = (response: HeldResponse): (() => void) => {
  const { setHeader, removeHeader, flush: originalFlush } = response
  if (!Object.hasOwn(response, 'headersSent')) Object.defineProperty(response, 'headersSent', HEADERS_SENT)
  Object.assign(response, { setHeader: throwHeadersSent, removeHeader: throwHeadersSent }, originalFlush && { flush })
  return () => Object.assign(response, { setHeader, removeHeader }, originalFlush && { flush: originalFlush })
}

/** See the parameters of {@link holdResponse}. */
interface HoldOptions {
  readonly save: (isLate: boolean) => MaybePromise<readonly string[]>
  readonly failed: (error: unknown) => void
  readonly cookies: () => readonly string[]
  readonly report: (error: unknown) => void
}

type State =
  /** The app has sent nothing yet. `saved` is the result of an early save, if there was one. */
  | { readonly name: 'open'; readonly saved?: MaybePromise<readonly string[]> }
  /** The app's calls are queued until a save finishes. */
  | { readonly name: 'held'; readonly status: number; readonly calls: QueuedCall[]; bytes: number }
  /** The headers and cookies are sent, and `end` will save again. */
  | { readonly name: 'streaming' }
  /** Calls pass through. The replaced methods stay in place, because later middleware may have wrapped them. */
  | { readonly name: 'released' }
  /** The save failed, and the app may still be writing its body. `status` is the one that the app had chosen. */
  | { readonly name: 'failed'; readonly status: number; isAppWriting: boolean }
  /** An error handler has begun to respond to the failure. */
  | { readonly name: 'answering' }

const OPEN: State = { name: 'open' }
const STREAMING: State = { name: 'streaming' }
const RELEASED: State = { name: 'released' }

class ResponseHold {
  readonly #response: HeldResponse
  readonly #options: HoldOptions
  /** The response's original methods. */
  readonly #original: SendingMethods
  #state = OPEN
  /** The error of a failed save. No further save is attempted. */
  #failure: unknown

  constructor(response: ServerResponse, options: HoldOptions) {
    this.#response = response as HeldResponse
    this.#options = options
    const sending = response as unknown as SendingMethods & { [HOLD]: ResponseHold }
    const { writeHead, flushHeaders, write, end } = sending
    this.#original = { writeHead, flushHeaders, write, end }
    sending[HOLD] = this
    sending.writeHead = INTERCEPTORS.writeHead
    sending.flushHeaders = INTERCEPTORS.flushHeaders
    sending.write = INTERCEPTORS.write
    sending.end = INTERCEPTORS.end
  }

  get isHeld(): boolean {
    return this.#state.name === 'held'
  }

  /** Handles an intercepted call of the app according to the current state. */
  intercept(name: QueuedCall[0], args: unknown[]): unknown {
    const response = this.#response
    // Call writeHead now, as Node.js would, because later middleware decides there how to treat the next call.
    if (this.#state.name === 'open' && (name === 'write' || name === 'flushHeaders') && !response.headersSent)
      response.writeHead(response.statusCode)
    const state = this.#state
    switch (state.name) {
      case 'released':
        return this.#callOriginal(name, args)
      case 'open': {
        const next = this.#failure || (name === 'end' && !state.saved) ? RELEASED : STREAMING
        return this.#callAfterSave(state.saved ?? this.#save(false), next, name, args)
      }
      case 'streaming':
        return name === 'end'
          ? this.#callAfterSave(this.#save(true), RELEASED, name, args)
          : this.#callOriginal(name, args)
      case 'held':
        // Before version 1.8, compression repeats this call on each write until Node.js has created the headers.
        if (name === 'writeHead' && state.calls.length > 0)
          return args.length === 1 && args[0] === state.status ? response : throwHeadersSent()
        state.calls.push([name, args])
        if (name !== 'write') return response
        state.bytes += Buffer.byteLength(args[0] as string)
        return state.bytes < response.writableHighWaterMark
      case 'failed':
        // An error handler sets a status or a length. Other calls are the rest of the app's body, and are dropped.
        if (!state.isAppWriting || response.statusCode !== state.status || response.hasHeader('content-length'))
          return this.#release({ name: 'answering' }, this.#options.cookies(), name, args)
        state.isAppWriting = name !== 'end'
        return this.#discardCall(name, args)
      case 'answering':
        return response.writableEnded ? this.#discardCall(name, args) : this.#callOriginal(name, args)
    }
  }

  #callOriginal(name: QueuedCall[0], args: unknown[]): unknown {
    return (name === 'flush' ? this.#response.flush! : this.#original[name]).apply(this.#response, args)
  }

  #save(isLate: boolean): MaybePromise<readonly string[]> {
    return rejectOnThrow(() => this.#options.save(isLate))
  }

  /** Makes a call once a save has finished, and holds the response until then. */
  #callAfterSave(cookies: MaybePromise<readonly string[]>, next: State, name: QueuedCall[0], args: unknown[]): unknown {
    if (!types.isPromise(cookies)) return this.#release(next, cookies, name, args)
    if (name === 'writeHead') this.#response.statusCode = args[0] as number
    const held: State = { name: 'held', status: this.#response.statusCode, calls: [], bytes: 0 }
    this.#state = held
    // This also catches errors that the app's own call would have thrown, such as for an invalid header.
    this.#replayAfterSave(cookies, held, next).catch((error: unknown) => this.#fail(error, held.calls))
    return this.intercept(name, args)
  }

  /** Enters the next state, adds the cookies if the headers have not been sent, and makes the call. */
  #release(state: State, cookies: readonly string[], name: QueuedCall[0], args: unknown[]): unknown {
    this.#state = state
    const response = this.#response
    if (cookies.length === 0 || response.headersSent) return this.intercept(name, args)
    const remainingArgs = name === 'writeHead' ? applyWriteHeadHeaders(response, args) : args
    addCookies(response, cookies)
    return this.intercept(name, remainingArgs)
  }

  /** Waits for the save, and then replays the queued calls. */
  async #replayAfterSave(
    saving: Promise<readonly string[]>,
    held: State & { name: 'held' },
    next: State,
  ): Promise<void> {
    const response = this.#response
    const restore = simulateHeadersSent(response)
    let cookies: readonly string[]
    try {
      cookies = await saving
    } catch (error) {
      // A 5xx response may come from the app's error handler, which Express would not call again, so let it through.
      if (held.status < 500) throw error
      this.#failure = error
      this.#options.report(error)
      cookies = this.#options.cookies()
    } finally {
      restore()
    }
    response.statusCode = held.status
    this.#release(this.#failure ? RELEASED : next, cookies, ...held.calls[0]!)
    for (const [name, args] of held.calls.slice(1)) this.intercept(name, args)
    if (held.bytes >= response.writableHighWaterMark) response.emit('drain')
  }

  /** The error response bypasses later middleware, such as a compression stream that has already ended. */
  #fail(error: unknown, calls: readonly QueuedCall[]): void {
    const response = Object.assign(this.#response, INTERCEPTORS)
    const state: State = { name: 'failed', status: response.statusCode, isAppWriting: false }
    this.#state = state
    this.#failure = error
    const { headersSent } = response
    if (!headersSent) {
      for (const name of BODY_HEADERS) response.removeHeader(name)
      makePrivate(headersOf(response))
    }
    try {
      this.#options.failed(withStatus(error))
    } finally {
      // Once the headers are sent, aborting the body is the only way to signal the failure.
      if (headersSent) response.destroy()
      state.isAppWriting = calls.every(([name]) => name !== 'end')
      for (const [name, args] of calls) this.#discardCall(name, args)
    }
  }

  /** Discards a call, as a response with a closed connection would. */
  #discardCall(name: QueuedCall[0], args: unknown[]): unknown {
    const callback = args.at(-1)
    if (typeof callback === 'function') systemClock.endOfTurn(() => callback(this.#failure))
    return name === 'write' ? false : this.#response
  }

  /** Saves before the app has sent anything, so that a framework can handle a failure itself. */
  saveEarly(): MaybePromise<void> {
    if (this.#state !== OPEN || this.#response.headersSent) return
    const saved = this.#save(false)
    this.#state = { name: 'open', saved }
    if (!types.isPromise(saved)) return
    return saved.then(
      (cookies) => {
        if (this.#state.name === 'open') this.#state = { name: 'open', saved: cookies }
      },
      (error: unknown) => {
        this.#failure = error
        if (this.#state.name === 'open') this.#state = { name: 'open', saved: this.#options.cookies() }
        throw withStatus(error)
      },
    )
  }
}

/**
 * Runs `save` before the response begins, and again before a streamed one ends. The app's output waits meanwhile.
 * @param save returns `Set-Cookie` headers
 * @param failed called if a save fails. Usually, nothing has been sent by then, so that the app can still respond.
 * Errors have the HTTP status as `status`
 * @param cookies returns the `Set-Cookie` headers that an error response needs
 * @param report called instead of `failed` if the response reports a server error itself
 * @returns a function that saves earlier, so that a framework can handle a failure before it responds
 */
export const holdResponse = (
  response: ServerResponse,
  save: HoldOptions['save'],
  failed: HoldOptions['failed'],
  cookies: HoldOptions['cookies'] = () => [],
  report: HoldOptions['report'] = console.error,
): (() => MaybePromise<void>) => {
  const hold = new ResponseHold(response, { save, failed, cookies, report })
  return () => hold.saveEarly()
}

const headersOf = (response: ServerResponse): ResponseHeaders => ({
  get: (name) => response.getHeader(name)?.toString() ?? null,
  set: (name, value) => response.setHeader(name, value),
  delete: (name) => response.removeHeader(name),
  keys: () => response.getHeaderNames(),
})

/** Adds session cookies to a response, and makes it private so that no shared cache keeps them. */
export const addCookies = (response: ServerResponse, cookies: readonly string[]): void => {
  const headers = headersOf(response)
  if (shouldSkipCookies(headers, cookies)) return
  makePrivate(headers)
  const existing = response.getHeader('set-cookie')
  // `appendHeader` would modify an array that the app may have passed in.
  response.setHeader('set-cookie', existing === undefined ? [...cookies] : ([existing, cookies].flat(2) as string[]))
}

/** Responds with the status of a failed save, where no framework handles errors. */
export const answerFailure = (response: ServerResponse, error: unknown): void => {
  if (response.headersSent) response.destroy()
  else response.writeHead((error as { status?: number }).status ?? 500, { 'content-length': 0 }).end()
}

/** Applies the headers passed to `writeHead`, which would overwrite the cookies. Returns the remaining arguments. */
const applyWriteHeadHeaders = (response: ServerResponse, args: unknown[]): unknown[] => {
  const headers = args.find((arg) => typeof arg === 'object' && arg !== null)
  if (headers === undefined) return args
  const list = Array.isArray(headers) ? headers : Object.entries(headers)
  const flat = Array.isArray(list[0]) ? list.flat(1) : list
  const nameIndexes = flat.map((_, index) => index).filter((index) => index % 2 === 0)
  for (const index of nameIndexes) response.removeHeader(flat[index])
  for (const index of nameIndexes) response.appendHeader(flat[index], flat[index + 1])
  return args.filter((arg) => arg !== headers)
}
