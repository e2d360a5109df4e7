/**
 * Holds back a Node.js response until its session is saved, so the browser's next request sees the changes.
 *
 * The response's sending methods are replaced. The app's first call of one starts the save, and all calls are queued
 * ({@link CallQueue}) until it finishes. Then the cookies are added and the calls replayed. A streamed response is held a
 * second time, at its end. If a save fails, the queued calls are dropped so that an error handler can respond instead.
 */
import type { ServerResponse } from 'node:http'
import { types } from 'node:util'
import { isPlainObject, isThenable, type MaybePromise, rejectOnThrow, systemClock } from '@sojourn/core/internal'
import {
  type CacheControl,
  cookiesToSend,
  isCacheHeader,
  makePrivate,
  purposeOf,
  type ResponseHeaders,
} from '../cookies/shared-caches.js'
import { withStatus } from '../error-status.js'
import { abortResponse, saveAfterAbort } from './late-saves.js'

/** The methods that send the headers, directly or implicitly. */
const SENDING_METHODS = ['writeHead', 'flushHeaders', 'write', 'end'] as const

/** Headers that describe the app's body, and must not be sent with an error response. */
const BODY_HEADERS = ['content-encoding', 'content-length', 'content-disposition']

/** The response's property with its `ResponseHold`. */
const HOLD = Symbol('sojourn.hold')

type Send = (...args: unknown[]) => unknown
type SendingMethods = Record<SendingMethod, Send>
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

/** The values of `Set-Cookie` headers. */
type Cookies = readonly string[]

/** See the parameters of {@link holdResponse}. */
interface HoldOptions {
  readonly save: (isLate: boolean) => MaybePromise<Cookies>
  readonly failed: (error: unknown) => void
  readonly cookies: () => Cookies
  readonly report: (error: unknown) => void
  readonly cacheControl?: CacheControl | undefined
}

/** The states of a hold. A usual response goes from `open` to `released`. */
type State =
  /** The app has sent nothing yet. `saved` has the cookies from `saveEarly`, if that was called. */
  | { readonly name: 'open'; readonly saved?: MaybePromise<Cookies> }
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
  /** Takes the app's calls while a save is running, in the states `open` and `streaming`. */
  #queue: CallQueue | undefined
  /** True once a save has delayed the response. */
  #hasWaited = false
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
  intercept(name: QueuedMethod, args: unknown[]): unknown {
    const response = this.#response
    // Let Node.js throw at once, where the app can catch the error.
    if (this.#state !== RELEASED && name !== 'flush' && isInvalidCall(response, name, args) && this.#isNative(name))
      return this.#callOriginal(name, args)
    // Trigger the implicit writeHead as Node.js would, because middleware such as compression sets itself up in it.
    if (this.#state.name === 'open' && (name === 'write' || name === 'flushHeaders') && !response.headersSent)
      response.writeHead(response.statusCode)
    if (this.#queue) return this.#queue.add(name, args)
    const state = this.#state
    switch (state.name) {
      case 'released':
        return this.#hasWaited && hasBody([name, args]) && hasEnded(response)
          ? discardAfterEnd(response, [name, args])
          : this.#callOriginal(name, args)
      case 'open': {
        // A second save is needed if the app can change the session after the first: in a stream, or after `saveEarly`.
        const isLastSave = name === 'end' && !state.saved
        const nextState = this.#failure || isLastSave ? RELEASED : STREAMING
        // If the call may have to wait, its headers are set now, so that the app sees them, or their error.
        const mayWait = name === 'writeHead' && !Array.isArray(state.saved)
        const remainingArgs = mayWait ? applyWriteHeadHeaders(response, args) : args
        return this.#callAfterSave(state.saved ?? this.#save(/* isLate */ false), nextState, name, remainingArgs)
      }
      case 'streaming':
        return name === 'end'
          ? this.#callAfterSave(this.#save(/* isLate */ true), RELEASED, name, args)
          : this.#callOriginal(name, args)
      case 'failed':
        return this.#callAfterFailure(state, name, args)
      case 'answering':
        return response.writableEnded
          ? discardCall(response, [name, args], this.#failure)
          : this.#callOriginal(name, args)
    }
  }

  /** True if no earlier middleware has wrapped this method. */
  #isNative(name: SendingMethod): boolean {
    return this.#original[name] === Object.getPrototypeOf(this.#response)[name]
  }

  #startQueue(): CallQueue {
    this.#hasWaited = true
    this.#queue = new CallQueue(this.#response, this.#isNative('write') && this.#isNative('end'))
    return this.#queue
  }

  #closeQueue(): void {
    this.#queue?.close()
    this.#queue = undefined
  }

  /** Lets the call of an error handler through, and drops one that continues the app's own body. */
  #callAfterFailure(state: State & { name: 'failed' }, name: QueuedMethod, args: unknown[]): unknown {
    const response = this.#response
    // An error handler is recognized by a new status or a length.
    const isErrorHandler =
      !state.isAppWriting || response.statusCode !== state.status || response.hasHeader('content-length')
    if (isErrorHandler) return this.#release({ name: 'answering' }, this.#options.cookies(), name, args)
    state.isAppWriting = name !== 'end'
    return discardCall(response, [name, args], this.#failure)
  }

  #callOriginal(name: QueuedMethod, args: unknown[]): unknown {
    return (name === 'flush' ? this.#response.flush! : this.#original[name]).apply(this.#response, args)
  }

  #save(isLate: boolean): MaybePromise<Cookies> {
    return rejectOnThrow(() => this.#options.save(isLate))
  }

  /** Makes the call at once if the save has finished. Otherwise, queues it and all later calls until then. */
  #callAfterSave(cookies: MaybePromise<Cookies>, nextState: State, name: QueuedMethod, args: unknown[]): unknown {
    if (!isThenable(cookies)) return this.#release(nextState, cookies, name, args)
    if (name === 'writeHead') this.#response.statusCode = args[0] as number
    const queue = this.#startQueue()
    // This also catches errors of the replayed calls.
    this.#replayAfterSave(cookies, queue, nextState).catch((error: unknown) => this.#fail(error, queue.calls))
    return queue.add(name, args)
  }

  /** Enters the next state, adds the cookies if the headers have not been sent, and makes the call. */
  #release(state: State, cookies: Cookies, name: QueuedMethod, args: unknown[]): unknown {
    this.#state = state
    const response = this.#response
    if (state === STREAMING && name !== 'end') this.#saveIfAborted()
    if (purposeOf(cookies) === 'none' || response.headersSent) return this.intercept(name, args)
    const remainingArgs = name === 'writeHead' ? applyWriteHeadHeaders(response, args) : args
    addCookies(response, cookies, this.#options.cacheControl)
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
  async #replayAfterSave(saving: Promise<Cookies>, queue: CallQueue, nextState: State): Promise<void> {
    let cookies: Cookies
    try {
      cookies = await saving
    } catch (error) {
      // A 5xx response, or one with this error's status, may come from the app's error handler. Express would not call
      // that again, so let the response through.
      if (queue.status < 500 && queue.status !== Object(withStatus(error)).status) throw error
      this.#failure = error
      this.#options.report(error)
      cookies = this.#options.cookies()
    } finally {
      const uncovered = queue.whenUncovered()
      if (uncovered) await uncovered
      this.#closeQueue()
    }
    this.#release(this.#failure ? RELEASED : nextState, cookies, ...queue.calls[0]!)
    for (const [name, args] of queue.calls.slice(1)) this.intercept(name, args)
    // If the socket is full, Node.js emits the event later.
    if (queue.writableNeedDrain && !this.#response.writableNeedDrain) this.#response.emit('drain')
  }

  /** Reports a failed save. It resets the methods, so the error response bypasses wrappers such as compression. */
  #fail(error: unknown, calls: readonly ResponseCall[]): void {
    const response = Object.assign(this.#response, this.#interceptors)
    const state: State = { name: 'failed', status: response.statusCode, isAppWriting: false }
    this.#state = state
    this.#failure = error
    const { headersSent } = response
    if (!headersSent) {
      for (const name of BODY_HEADERS) response.removeHeader(name)
      makePrivate(headersOf(response), this.#options.cacheControl)
    }
    try {
      this.#options.failed(withStatus(error))
    } finally {
      // Once the headers are sent, aborting the body is the only way to signal the failure.
      if (headersSent) abortResponse(response, error)
      state.isAppWriting = calls.every(([name]) => name !== 'end')
      for (const [name, args] of calls) discardCall(response, [name, args], this.#failure)
    }
  }

  /** Makes only `end` wait, for a response that already has its cookies. */
  holdOnlyEnd(): void {
    this.#state = STREAMING
    this.#saveIfAborted()
  }

  /** Implements {@link SaveEarly}. */
  saveEarly(sendAnswer?: (error?: unknown) => void): MaybePromise<void> {
    const saved = this.#saveWhileOpen()
    if (!sendAnswer) return saved
    if (!isThenable(saved)) return sendAnswer()
    this.#startQueue().markEnded()
    const onSettled = (error?: unknown) => {
      this.#closeQueue()
      sendAnswer(error)
    }
    return saved.then(onSettled, onSettled)
  }

  #saveWhileOpen(): MaybePromise<void> {
    if (this.#state !== OPEN || this.#response.headersSent) return
    const saved = this.#save(/* isLate */ false)
    this.#state = { name: 'open', saved }
    if (!isThenable(saved)) return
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
 * Saves before the app has sent anything, so that a framework can handle a failure itself.
 * @param sendAnswer given if the framework already has the app's whole answer. It is called after the save, with its
 * error if any. Until then, the response looks ended
 */
type SaveEarly = (sendAnswer?: (error?: unknown) => void) => MaybePromise<void>

/**
 * Runs `save` before the response begins, and again before a streamed one ends. The app's output waits meanwhile.
 * @param save returns `Set-Cookie` headers. Its argument `isLate` is true if the headers have already been sent
 * @param failed called if a save fails, usually in time to send an error. The error's `status` is the HTTP status
 * @param cookies returns the `Set-Cookie` headers that an error response needs
 * @param report called instead of `failed` if the app's response already has a 5xx status
 */
export const holdResponse = (
  response: ServerResponse,
  save: HoldOptions['save'],
  failed: HoldOptions['failed'],
  cookies: HoldOptions['cookies'] = () => [],
  report: HoldOptions['report'] = console.error,
  cacheControl?: CacheControl,
): SaveEarly => {
  const hold = new ResponseHold(response, { save, failed, cookies, report, cacheControl })
  return (sendAnswer) => hold.saveEarly(sendAnswer)
}

/** Runs `save` before the end of the Node.js response to which a server will write a Fetch `Response`. */
export const saveBeforeEnd = (response: ServerResponse, save: () => MaybePromise<Cookies>): void => {
  const failed = (error: unknown) => {
    console.error(error)
    abortResponse(response, error)
  }
  new ResponseHold(response, { save, failed, cookies: () => [], report: console.error }).holdOnlyEnd()
}

/** Gives the headers of a Node.js response the interface of Fetch's `Headers`. */
export const headersOf = (response: ServerResponse): ResponseHeaders => ({
  get: (name) => response.getHeader(name)?.toString() ?? null,
  set: (name, value) => response.setHeader(name, value),
  delete: (name) => response.removeHeader(name),
  keys: () => response.getHeaderNames(),
  isBehindVarnish: () => response.req?.headers['x-varnish'] !== undefined,
})

/** Adds session cookies to a response, and makes it private if it has them or may show a session's data. */
export const addCookies = (
  response: ServerResponse,
  offered: readonly string[],
  cacheControl: CacheControl = 'private',
): void => {
  // A shortcut for most responses to users.
  if (
    purposeOf(offered) === 'privacy' &&
    cacheControl === 'private' &&
    !response.getHeaderNames().some(isCacheHeader)
  ) {
    response.setHeader('cache-control', 'private')
    return
  }
  const headers = headersOf(response)
  const cookies = cookiesToSend(headers, offered, cacheControl)
  if (cookies === undefined) return
  makePrivate(headers, cacheControl, cookies.length > 0)
  if (cookies.length === 0) return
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
  if (Array.isArray(headers)) {
    // Node.js accepts a list of pairs, or a flat list. Convert each to [name, value, name, value, …].
    const namesAndValues = Array.isArray(headers[0]) ? headers.flat(1) : headers
    const nameIndexes = namesAndValues.map((_, index) => index).filter((index) => index % 2 === 0)
    for (const index of nameIndexes) response.removeHeader(namesAndValues[index])
    for (const index of nameIndexes) response.appendHeader(namesAndValues[index], namesAndValues[index + 1])
  } else for (const [name, value] of Object.entries(headers)) if (name) response.setHeader(name, value)
  return args.filter((arg) => arg !== headers)
}

/** Returns true if Node.js refuses this status or chunk before it sends anything. */
const isInvalidCall = (response: ServerResponse, name: SendingMethod, [first]: unknown[]): boolean => {
  if (name === 'writeHead') return !isStatus(first)
  const hasChunk = name === 'write' || (name === 'end' && first && typeof first !== 'function')
  return hasChunk && !isChunk(first) ? true : !isStatus(response.statusCode) && !response.headersSent
}

const isStatus = (status: unknown): boolean => Number(status) >= 100 && Number(status) < 1_000

type SendingMethod = (typeof SENDING_METHODS)[number]
/** The compression middleware adds `flush`. */
type QueuedMethod = SendingMethod | 'flush'
type ResponseCall = [name: QueuedMethod, args: unknown[]]

/** The response's property with its current queue. */
const QUEUE = Symbol('sojourn.queue')

type QueuedResponse = ServerResponse & { [QUEUE]?: CallQueue | undefined; flush?: (...args: unknown[]) => unknown }

/** Mimics an error of Node.js, which apps recognize by its code. */
class ResponseError extends Error {
  readonly code: string

  constructor(code: string, message: string) {
    super(message)
    this.code = code
  }
}

const throwHeadersSent = (): never => {
  throw new ResponseError('ERR_HTTP_HEADERS_SENT', 'Cannot set headers after they are sent to the client')
}

const LOCKED_HEADERS = { setHeader: throwHeadersSent, appendHeader: throwHeadersSent, removeHeader: throwHeadersSent }

type Flag = 'headersSent' | 'writableEnded' | 'writableNeedDrain'

const nativeFlag = (response: ServerResponse, flag: Flag): boolean =>
  Reflect.get(Object.getPrototypeOf(response), flag, response)

const flagProperty = (flag: Flag): PropertyDescriptor & ThisType<QueuedResponse> => ({
  configurable: true,
  get() {
    return this[QUEUE]?.[flag] ?? nativeFlag(this, flag)
  },
})

/** Replacements for the flags. All responses share them, so that they keep a common V8 hidden class. */
const FLAGS = {
  headersSent: flagProperty('headersSent'),
  writableEnded: flagProperty('writableEnded'),
  writableNeedDrain: flagProperty('writableNeedDrain'),
}

/** Like `headersSent`, but false while the first call is queued. */
export const hasSentHeaders = (response: ServerResponse): boolean =>
  (response as QueuedResponse)[QUEUE] ? nativeFlag(response, 'headersSent') : response.headersSent

/** Like `writableEnded`, but false while a queue of another hold only pretends that. */
const hasEnded = (response: ServerResponse): boolean => !(response as QueuedResponse)[QUEUE] && response.writableEnded

const isChunk = (value: unknown): value is string | Uint8Array => typeof value === 'string' || types.isUint8Array(value)

/** Discards a call, and gives its callback the error. Returns what Node.js returns for a call that has failed. */
const discardCall = (response: ServerResponse, [name, args]: ResponseCall, error: unknown): unknown => {
  const callback = args.at(-1)
  if (typeof callback === 'function') systemClock.endOfTurn(() => callback(error))
  return name === 'write' ? false : response
}

const hasBody = ([name, [chunk]]: ResponseCall): boolean => isChunk(chunk) && (name === 'write' || chunk !== '')

/**
 * Discards a write after the end. Until a response has left, Node.js would also emit an error that ends the process.
 * The wait for a save prolongs that time, so a write that is harmless without sessions would become a crash.
 */
const discardAfterEnd = (response: ServerResponse, call: ResponseCall): unknown =>
  discardCall(response, call, new ResponseError('ERR_STREAM_WRITE_AFTER_END', 'write after end'))

/**
 * True if a Lambda adapter would return this response, still empty, as soon as it looks ended. serverless-http and
 * serverless-express give a response a plain object as its socket, call the app, and then check its flags once. If it
 * has not ended, they wait with one listener for `error`, `end` and `finish`, and from then on ignore the flags.
 */
const isCollectedOnceEnded = (response: ServerResponse): boolean =>
  isPlainObject(response.socket) &&
  !response.listeners('end').some((listener) => response.listeners('error').includes(listener))

/**
 * Queues an app's calls on a Node.js response, and makes the response look as if they had been made.
 *
 * Apps and frameworks decide by a response's flags: they check `headersSent` before they send an error, and
 * `writableEnded` before they write. If the flags lagged behind the calls, correct code would respond twice. Holding
 * the bytes at the socket would keep the flags real, but the response's cookie and status depend on the save.
 */
class CallQueue {
  readonly calls: ResponseCall[] = []
  /** The status at the first call. As in Node.js, a later assignment has no effect. */
  readonly status: number
  readonly headersSent = true
  writableEnded = false
  writableNeedDrain: boolean | undefined
  readonly #response: QueuedResponse
  /** The members of the response that {@link close} puts back. */
  readonly #replaced: Partial<QueuedResponse>
  /** The queue of another app that holds the same response, and whose replacements this one has saved. */
  readonly #earlier: CallQueue | undefined
  #onUncovered: (() => void) | undefined
  readonly #isUnwrapped: boolean
  readonly #allowDestroy: ((hasEnded: boolean) => void) | undefined
  /** True if the app has ended the response before anybody destroyed it. */
  #isComplete = false
  #bytes = 0

  /** @param isUnwrapped true if no other middleware is between the queue and Node.js */
  constructor(response: QueuedResponse, isUnwrapped: boolean) {
    const { setHeader, appendHeader, removeHeader, flush, statusCode } = response
    this.#response = response
    this.status = statusCode
    this.#isUnwrapped = isUnwrapped
    this.#replaced = { setHeader, appendHeader, removeHeader, statusCode }
    // HTTP/2 has no status message, and warns if it is read.
    if (response.req?.httpVersionMajor === 1) this.#replaced.statusMessage = response.statusMessage
    Object.assign(response, LOCKED_HEADERS)
    if (flush) {
      this.#replaced.flush = flush
      response.flush = (...args) => void this.add('flush', args)
    }
    this.#earlier = response[QUEUE]
    response[QUEUE] = this
    this.#showFlag('headersSent')
    this.#allowDestroy = delayDestroy(response)
  }

  #showFlag(flag: Flag): void {
    const response = this.#response
    if (!response[flag] && !Object.hasOwn(response, flag)) Object.defineProperty(response, flag, FLAGS[flag])
  }

  /** Queues a call, and returns what Node.js would. */
  add(...call: ResponseCall): unknown {
    const [name, args] = call
    const response = this.#response
    // Before version 1.8, compression repeats writeHead on each write until Node.js has created the headers.
    if (name === 'writeHead' && (this.calls.length > 0 || this.writableEnded))
      return args.length === 1 && args[0] === this.status ? response : throwHeadersSent()
    if (this.writableEnded) return this.#addAfterEnd(call)
    if (name === 'write') this.#countChunk(args)
    this.calls.push(call)
    if (name === 'end') this.markEnded()
    if (name === 'write') return !this.writableNeedDrain && !response.destroyed
    return name === 'flushHeaders' ? undefined : response
  }

  #countChunk([chunk, encoding]: unknown[]): void {
    this.#bytes += Buffer.byteLength(
      chunk as string,
      typeof encoding === 'string' ? (encoding as BufferEncoding) : undefined,
    )
    if (this.#bytes < this.#response.writableHighWaterMark) return
    this.writableNeedDrain = true
    this.#showFlag('writableNeedDrain')
  }

  #addAfterEnd(call: ResponseCall): unknown {
    if (hasBody(call)) return discardAfterEnd(this.#response, call)
    if (call[0] !== 'end') return undefined
    const callback = call[1].at(-1)
    return typeof callback === 'function' ? this.#response.once('finish', callback as () => void) : this.#response
  }

  /** Makes the response look ended. */
  markEnded(): void {
    const response = this.#response
    this.writableEnded = true
    this.writableNeedDrain = false
    this.#isComplete = !response.destroyed
    if (isCollectedOnceEnded(response)) return
    // Node.js reads `finished` itself, and would refuse the data that a compressor below us has yet to write.
    if (this.#isUnwrapped && Object.hasOwn(response, 'finished')) {
      this.#replaced.finished = response.finished
      response.finished = true
    }
    this.#showFlag('writableEnded')
  }

  /**
   * Returns a promise if another queue was installed on the response after this one. It resolves when that queue has
   * closed. Our calls cannot be replayed earlier, because that queue locks the headers, too.
   */
  whenUncovered(): Promise<void> | undefined {
    if (this.#response[QUEUE] === this) return undefined
    return new Promise((resolve) => {
      this.#onUncovered = resolve
    })
  }

  /** Gives the response its real state back, so that the calls can be made. */
  close(): void {
    const response = Object.assign(this.#response, this.#replaced)
    response[QUEUE] = this.#earlier
    if (this.#earlier) this.#earlier.#onUncovered?.()
    // If `destroy()` was called after `end()`, the queued response must still be sent. The socket is closed afterwards.
    if (this.#isComplete && this.#allowDestroy && response.socket?.destroyed === false) response.destroyed = false
    this.#allowDestroy?.(this.#isComplete)
  }
}

/**
 * Delays the destruction of a response's socket, unless that is for an error. Express destroys it if a handler throws
 * after it has responded, and a closing server does if the response looks ended. The response must leave first, because
 * it may have the only cookie of a new id.
 * @returns a function that ends the delay
 */
const delayDestroy = (response: ServerResponse): ((hasEnded: boolean) => void) | undefined => {
  const { socket, req } = response
  if (!socket?.destroySoon || req?.httpVersionMajor !== 1) return undefined
  const { destroy } = socket
  let isDue = false
  const destroyLater = (error?: Error) => {
    if (error) return destroy.call(socket, error)
    isDue = true
    return socket
  }
  socket.destroy = destroyLater
  return (hasEnded) => {
    socket.destroy = destroy
    if (!isDue) return
    if (hasEnded && socket.writable) response.once('finish', () => socket.destroySoon())
    else systemClock.soon(() => socket.destroySoon())
  }
}
