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
import { makePrivate, type ResponseHeaders, shouldSkipCookies } from '../cookies/shared-caches.js'
import { withStatus } from './error-status.js'
import { abortResponse, saveAfterAbort } from './late-saves.js'

/** The methods that send the headers, directly or implicitly. */
const SENDING_METHODS = ['writeHead', 'flushHeaders', 'write', 'end'] as const

/** Headers that describe the app's body, and must not be sent with an error response. */
const BODY_HEADERS = ['content-encoding', 'content-length', 'content-disposition']

/** The response's property with its `ResponseHold`. */
const HOLD = Symbol('sojourn.hold')

type Send = (...args: unknown[]) => unknown
type SendingMethods = Record<(typeof SENDING_METHODS)[number], Send>
/** A response with replaced methods. The compression middleware adds `flush`. */
type HeldResponse = ServerResponse & { [HOLD]?: ResponseHold; flush?: Send }

/** Returns replacements for the sending methods, which pass each call to the response's hold. */
const interceptorsOf = (holdOf: (response: HeldResponse) => ResponseHold) =>
  Object.fromEntries(
    SENDING_METHODS.map((name) => [
      name,
      function (this: HeldResponse, ...args: unknown[]) {
        return holdOf(this).intercept(name, args)
      },
    ]),
  ) as unknown as SendingMethods

/** The replacements that all responses share. Closures would give each its own V8 hidden class, which is slow. */
const INTERCEPTORS = interceptorsOf((response) => response[HOLD]!)

type Method = keyof SendingMethods | 'flush'
type QueuedCall = [name: Method, args: unknown[]]
/** The values of `Set-Cookie` headers. */
type Cookies = readonly string[]

/** Mimics Node.js's own error, which apps recognize by its code. */
class HeadersSentError extends Error {
  readonly code = 'ERR_HTTP_HEADERS_SENT'
}

const throwHeadersSent = (): never => {
  throw new HeadersSentError('Cannot set headers after they are sent to the client')
}

/** Returns true while the response's calls are queued. */
const isHeld = (response: ServerResponse): boolean => response.setHeader === throwHeadersSent

const nativeHeadersSent = (response: ServerResponse): boolean =>
  Reflect.get(Object.getPrototypeOf(response), 'headersSent', response)

/** Like `headersSent`, but false while the first call is held. */
export const hasSentHeaders = (response: ServerResponse): boolean =>
  isHeld(response) ? nativeHeadersSent(response) : response.headersSent

/** Replaces the property `headersSent`, so that it is also true while a call is queued. */
const HEADERS_SENT: PropertyDescriptor & ThisType<HeldResponse> = {
  configurable: true,
  get() {
    return isHeld(this) || nativeHeadersSent(this)
  },
}

/**
 * Makes a held response look as if its headers were sent, so that the app does not respond a second time.
 * @returns a function that undoes this
 */
const simulateHeadersSent = (response: HeldResponse, flush: Send): (() => void) => {
  const { setHeader, removeHeader, flush: originalFlush } = response
  if (!Object.hasOwn(response, 'headersSent')) Object.defineProperty(response, 'headersSent', HEADERS_SENT)
  Object.assign(response, { setHeader: throwHeadersSent, removeHeader: throwHeadersSent }, originalFlush && { flush })
  return () => Object.assign(response, { setHeader, removeHeader }, originalFlush && { flush: originalFlush })
}

/**
 * Delays the destruction of a response's socket, unless that is for an error. Express destroys it if a handler throws
 * after it has responded. A held response must leave first, because it may have the only cookie of a new id.
 * @returns a function that ends the delay
 */
const delayDestroy = ({ socket, req }: ServerResponse): (() => void) | undefined => {
  if (!socket?.destroySoon || req?.httpVersionMajor !== 1) return undefined
  const { destroy } = socket
  let isDue = false
  const destroyLater = (error?: Error) => {
    isDue ||= !error
    return error ? destroy.call(socket, error) : socket
  }
  socket.destroy = destroyLater
  return () => {
    socket.destroy = destroy
    if (isDue) systemClock.soon(() => socket.destroySoon())
  }
}

/** See the parameters of {@link holdResponse}. */
interface HoldOptions {
  readonly save: (isLate: boolean) => MaybePromise<Cookies>
  readonly failed: (error: unknown) => void
  readonly cookies: () => Cookies
  readonly report: (error: unknown) => void
}

/** The states of a hold. A usual response goes from `open`, through `held` if its save takes time, to `released`. */
type State =
  /** The app has sent nothing yet. `saved` has the cookies from `saveEarly`, if that was called. */
  | { readonly name: 'open'; readonly saved?: MaybePromise<Cookies> }
  /** The app's calls are queued until a save finishes. `bytes` counts the queued body, for backpressure. */
  | {
      readonly name: 'held'
      readonly status: number
      readonly calls: QueuedCall[]
      bytes: number
      needsDrain?: boolean
    }
  /** The headers and cookies are sent, and `end` will save again. */
  | { readonly name: 'streaming' }
  /** Calls pass through. The replaced methods stay in place, because later middleware may have wrapped them. */
  | { readonly name: 'released' }
  /** The save failed. `status` is the app's own status code, and `isAppWriting` is true until the app calls `end`. */
  | { readonly name: 'failed'; readonly status: number; isAppWriting: boolean }
  /** An error handler has begun to respond to the failure. */
  | { readonly name: 'answering' }

const OPEN: State = { name: 'open' }
const STREAMING: State = { name: 'streaming' }
const RELEASED: State = { name: 'released' }

/** Intercepts the output of one response, and lets it through once the session is saved. */
class ResponseHold {
  readonly #response: HeldResponse
  readonly #options: HoldOptions
  /** The response's original methods. */
  readonly #original: SendingMethods
  readonly #interceptors: SendingMethods
  #state = OPEN
  /** The error of a failed save. No further save is attempted. */
  #failure: unknown

  constructor(response: ServerResponse, options: HoldOptions) {
    this.#response = response as HeldResponse
    this.#options = options
    const sending = response as unknown as SendingMethods & { [HOLD]?: ResponseHold }
    const { writeHead, flushHeaders, write, end } = sending
    this.#original = { writeHead, flushHeaders, write, end }
    // An app that is mounted in another one may hold the same response.
    this.#interceptors = sending[HOLD] ? interceptorsOf(() => this) : INTERCEPTORS
    sending[HOLD] ??= this
    sending.writeHead = this.#interceptors.writeHead
    sending.flushHeaders = this.#interceptors.flushHeaders
    sending.write = this.#interceptors.write
    sending.end = this.#interceptors.end
  }

  /** Handles an intercepted call of the app according to the current state. */
  intercept(name: Method, args: unknown[]): unknown {
    const response = this.#response
    // Trigger the implicit writeHead as Node.js would, because middleware such as compression sets itself up in it.
    if (this.#state.name === 'open' && (name === 'write' || name === 'flushHeaders') && !response.headersSent)
      response.writeHead(response.statusCode)
    const state = this.#state
    switch (state.name) {
      case 'released':
        return this.#callOriginal(name, args)
      case 'open': {
        // A second save is needed if the app can change the session after the first: in a stream, or after `saveEarly`.
        const isLastSave = name === 'end' && !state.saved
        const nextState = this.#failure || isLastSave ? RELEASED : STREAMING
        return this.#callAfterSave(state.saved ?? this.#save(/* isLate */ false), nextState, name, args)
      }
      case 'streaming':
        return name === 'end'
          ? this.#callAfterSave(this.#save(/* isLate */ true), RELEASED, name, args)
          : this.#callOriginal(name, args)
      case 'held':
        return this.#queueCall(state, name, args)
      case 'failed':
        return this.#callAfterFailure(state, name, args)
      case 'answering':
        return response.writableEnded ? this.#discardCall(name, args) : this.#callOriginal(name, args)
    }
  }

  /** Queues a call until the save has finished, and returns what Node.js would. */
  #queueCall(state: State & { name: 'held' }, name: Method, args: unknown[]): unknown {
    const response = this.#response
    // Before version 1.8, compression repeats writeHead on each write until Node.js has created the headers.
    if (name === 'writeHead' && state.calls.length > 0)
      return args.length === 1 && args[0] === state.status ? response : throwHeadersSent()
    state.calls.push([name, args])
    if (name !== 'write') return response
    state.bytes += Buffer.byteLength(args[0] as string)
    state.needsDrain = !(state.bytes < response.writableHighWaterMark)
    return !state.needsDrain
  }

  /** Lets the call of an error handler through, and drops one that continues the app's own body. */
  #callAfterFailure(state: State & { name: 'failed' }, name: Method, args: unknown[]): unknown {
    const response = this.#response
    // An error handler is recognized by a new status or a length.
    const isErrorHandler =
      !state.isAppWriting || response.statusCode !== state.status || response.hasHeader('content-length')
    if (isErrorHandler) return this.#release({ name: 'answering' }, this.#options.cookies(), name, args)
    state.isAppWriting = name !== 'end'
    return this.#discardCall(name, args)
  }

  #callOriginal(name: Method, args: unknown[]): unknown {
    return (name === 'flush' ? this.#response.flush! : this.#original[name]).apply(this.#response, args)
  }

  #save(isLate: boolean): MaybePromise<Cookies> {
    return rejectOnThrow(() => this.#options.save(isLate))
  }

  /** Makes the call at once if the save has finished. Otherwise, queues it and all later calls until then. */
  #callAfterSave(cookies: MaybePromise<Cookies>, nextState: State, name: Method, args: unknown[]): unknown {
    if (!types.isPromise(cookies)) return this.#release(nextState, cookies, name, args)
    if (name === 'writeHead') this.#response.statusCode = args[0] as number
    const heldState: State = { name: 'held', status: this.#response.statusCode, calls: [], bytes: 0 }
    this.#state = heldState
    // This also catches errors of the replayed calls, such as for an invalid header.
    this.#replayAfterSave(cookies, heldState, nextState).catch((error: unknown) => this.#fail(error, heldState.calls))
    return this.intercept(name, args)
  }

  /** Enters the next state, adds the cookies if the headers have not been sent, and makes the call. */
  #release(state: State, cookies: Cookies, name: Method, args: unknown[]): unknown {
    this.#state = state
    const response = this.#response
    if (state === STREAMING && name !== 'end') this.#saveIfAborted()
    if (cookies.length === 0 || response.headersSent) return this.intercept(name, args)
    const remainingArgs = name === 'writeHead' ? applyWriteHeadHeaders(response, args) : args
    addCookies(response, cookies)
    return this.intercept(name, remainingArgs)
  }

  /** Saves when a stream fails or its client leaves, because the app may then never call `end`. */
  #saveIfAborted(): void {
    const save = () => this.#failure ?? this.#save(/* isLate */ true)
    const onClose = () => this.#state === STREAMING && void saveAfterAbort(save, this.#options.report)
    if (this.#response.destroyed) onClose()
    else this.#response.on('close', onClose)
  }

  /** Waits for the save, and then replays the queued calls. */
  async #replayAfterSave(
    saving: Promise<Cookies>,
    heldState: State & { name: 'held' },
    nextState: State,
  ): Promise<void> {
    const response = this.#response
    const restore = simulateHeadersSent(response, (...args) => void this.intercept('flush', args))
    const endDelay = delayDestroy(response)
    let cookies: Cookies
    try {
      cookies = await saving
    } catch (error) {
      // A 5xx response may come from the app's error handler, which Express would not call again, so let it through.
      if (heldState.status < 500) throw error
      this.#failure = error
      this.#options.report(error)
      cookies = this.#options.cookies()
    } finally {
      restore()
      endDelay?.()
    }
    response.statusCode = heldState.status
    this.#release(this.#failure ? RELEASED : nextState, cookies, ...heldState.calls[0]!)
    for (const [name, args] of heldState.calls.slice(1)) this.intercept(name, args)
    if (heldState.needsDrain) response.emit('drain')
  }

  /** Reports a failed save. It resets the methods, so the error response bypasses wrappers such as compression. */
  #fail(error: unknown, calls: readonly QueuedCall[]): void {
    const response = Object.assign(this.#response, this.#interceptors)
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
      if (headersSent) abortResponse(response, error)
      state.isAppWriting = calls.every(([name]) => name !== 'end')
      for (const [name, args] of calls) this.#discardCall(name, args)
    }
  }

  /** Discards a call, as a response with a closed connection would. */
  #discardCall(name: Method, args: unknown[]): unknown {
    const callback = args.at(-1)
    if (typeof callback === 'function') systemClock.endOfTurn(() => callback(this.#failure))
    return name === 'write' ? false : this.#response
  }

  /** Saves before the app has sent anything, so that a framework can handle a failure itself. */
  saveEarly(): MaybePromise<void> {
    if (this.#state !== OPEN || this.#response.headersSent) return
    const saved = this.#save(/* isLate */ false)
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
 * @param save returns `Set-Cookie` headers. Its argument `isLate` is true if the headers have already been sent
 * @param failed called if a save fails, usually in time to send an error. The error's `status` is the HTTP status
 * @param cookies returns the `Set-Cookie` headers that an error response needs
 * @param report called instead of `failed` if the app's response already has a 5xx status
 * @returns a function that saves at once, so that a framework can handle a failure before it responds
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

/** Gives the headers of a Node.js response the interface of Fetch's `Headers`. */
export const headersOf = (response: ServerResponse): ResponseHeaders => ({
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
  if (response.headersSent) abortResponse(response, error)
  else response.writeHead((error as { status?: number }).status ?? 500, { 'content-length': 0 }).end()
}

/** Applies the headers passed to `writeHead`, which would overwrite the cookies. Returns the remaining arguments. */
const applyWriteHeadHeaders = (response: ServerResponse, args: unknown[]): unknown[] => {
  const headers = args.find((arg) => typeof arg === 'object' && arg !== null)
  if (headers === undefined) return args
  // Node.js accepts an object, a list of pairs, or a flat list. Convert each to [name, value, name, value, …].
  const list = Array.isArray(headers) ? headers : Object.entries(headers)
  const namesAndValues = Array.isArray(list[0]) ? list.flat(1) : list
  const nameIndexes = namesAndValues.map((_, index) => index).filter((index) => index % 2 === 0)
  for (const index of nameIndexes) response.removeHeader(namesAndValues[index])
  for (const index of nameIndexes) response.appendHeader(namesAndValues[index], namesAndValues[index + 1])
  return args.filter((arg) => arg !== headers)
}
