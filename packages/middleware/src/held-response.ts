/** Delays a response of Node.js until its session is saved: its headers, which carry the cookie, and its end. */
import type { ServerResponse } from 'node:http'
import { types } from 'node:util'
import { attempt, type MaybePromise, systemClock } from '@sojourn/core/internal'
import { withStatus } from './middleware.js'
import { makePrivate, type ResponseHeaders, skipsCookies } from './shared-caches.js'

/** The methods that send headers, or need them to be sent. */
const SENDING = ['writeHead', 'flushHeaders', 'write', 'end'] as const

/** Headers that describe the app's body, and not the answer to an error. */
const BODY_HEADERS = ['content-encoding', 'content-length', 'content-disposition']

const HOLD = Symbol('sojourn.hold')

type Send = (...args: unknown[]) => unknown
type Sending = Record<(typeof SENDING)[number], Send>
/** `flush` is the method of compression. */
type Held = ServerResponse & { [HOLD]: Hold; flush?: Send }

/** All responses share these functions: closures would give each response its own shape, which slows down its framework. */
const HOLDING = Object.fromEntries(
  SENDING.map((name) => [
    name,
    function (this: Held, ...args: unknown[]) {
      return this[HOLD].call(name, args)
    },
  ]),
) as unknown as Sending

type Call = [name: keyof Sending | 'flush', args: unknown[]]

function flush(this: Held, ...args: unknown[]) {
  this[HOLD].call('flush', args)
}

/** Apps know this error of Node.js by its code. */
class HeadersSent extends Error {
  readonly code = 'ERR_HTTP_HEADERS_SENT'
}

const refuseHeaders = (): never => {
  throw new HeadersSent('Cannot set headers after they are sent to the client')
}

const HEADERS_SENT: PropertyDescriptor & ThisType<Held> = {
  configurable: true,
  get() {
    return this[HOLD].isHeld || Reflect.get(Object.getPrototypeOf(this), 'headersSent', this)
  },
}

/**
 * Lets a response look as if it had begun, so that the app does not answer a second time.
 * @returns a function that ends this
 */
const showAsBegun = (response: Held): (() => void) => {
  const { setHeader, removeHeader, flush: inner } = response
  if (!Object.hasOwn(response, 'headersSent')) Object.defineProperty(response, 'headersSent', HEADERS_SENT)
  Object.assign(response, { setHeader: refuseHeaders, removeHeader: refuseHeaders }, inner && { flush })
  return () => Object.assign(response, { setHeader, removeHeader }, inner && { flush: inner })
}

interface HoldOptions {
  readonly save: (isLate: boolean) => MaybePromise<readonly string[]>
  readonly failed: (error: unknown) => void
  readonly cookies: () => readonly string[]
  readonly report: (error: unknown) => void
}

type State =
  /** The app has sent nothing. `saved` is the result of an early save. */
  | { readonly name: 'open'; readonly saved?: MaybePromise<readonly string[]> }
  /** The app's calls wait for a save. */
  | { readonly name: 'held'; readonly status: number; readonly calls: Call[]; bytes: number }
  /** The cookies are final, and the end will save again. */
  | { readonly name: 'streaming' }
  /** Our methods stay in place and pass calls on, because later middleware may have wrapped them. */
  | { readonly name: 'released' }
  /** The save has failed, and the app may still be writing its body. `status` is the one that it had chosen. */
  | { readonly name: 'failed'; readonly status: number; isAppWriting: boolean }
  /** An error handler has begun to answer the failure. */
  | { readonly name: 'answering' }

const OPEN: State = { name: 'open' }
const STREAMING: State = { name: 'streaming' }
const RELEASED: State = { name: 'released' }

class Hold {
  readonly #response: Held
  readonly #options: HoldOptions
  /** The methods that the response had before. */
  readonly #inner: Sending
  #state = OPEN
  /** The error of a save. No further one follows it. */
  #failure: unknown

  constructor(response: ServerResponse, options: HoldOptions) {
    this.#response = response as Held
    this.#options = options
    const sending = response as unknown as Sending & { [HOLD]: Hold }
    const { writeHead, flushHeaders, write, end } = sending
    this.#inner = { writeHead, flushHeaders, write, end }
    sending[HOLD] = this
    sending.writeHead = HOLDING.writeHead
    sending.flushHeaders = HOLDING.flushHeaders
    sending.write = HOLDING.write
    sending.end = HOLDING.end
  }

  get isHeld(): boolean {
    return this.#state.name === 'held'
  }

  call(name: Call[0], args: unknown[]): unknown {
    const response = this.#response
    // As Node.js would, and not after the save: later middleware decides there how it treats the next call.
    if (this.#state.name === 'open' && (name === 'write' || name === 'flushHeaders') && !response.headersSent)
      response.writeHead(response.statusCode)
    const state = this.#state
    switch (state.name) {
      case 'released':
        return this.#pass(name, args)
      case 'open': {
        const next = this.#failure || (name === 'end' && !state.saved) ? RELEASED : STREAMING
        return this.#after(state.saved ?? this.#save(false), next, name, args)
      }
      case 'streaming':
        return name === 'end' ? this.#after(this.#save(true), RELEASED, name, args) : this.#pass(name, args)
      case 'held':
        // Before 1.8, compression repeats this call at each write until Node.js has made the headers.
        if (name === 'writeHead' && state.calls.length > 0)
          return args.length === 1 && args[0] === state.status ? response : refuseHeaders()
        state.calls.push([name, args])
        if (name !== 'write') return response
        state.bytes += Buffer.byteLength(args[0] as string)
        return state.bytes < response.writableHighWaterMark
      case 'failed':
        // Error handlers set a status or a length. The rest of the app's body must not pass for a whole one.
        if (!state.isAppWriting || response.statusCode !== state.status || response.hasHeader('content-length'))
          return this.#release({ name: 'answering' }, this.#options.cookies(), name, args)
        state.isAppWriting = name !== 'end'
        return this.#drop(name, args)
      case 'answering':
        return response.writableEnded ? this.#drop(name, args) : this.#pass(name, args)
    }
  }

  #pass(name: Call[0], args: unknown[]): unknown {
    return (name === 'flush' ? this.#response.flush! : this.#inner[name]).apply(this.#response, args)
  }

  #save(isLate: boolean): MaybePromise<readonly string[]> {
    return attempt(() => this.#options.save(isLate))
  }

  /** Makes a call when a save has ended. */
  #after(cookies: MaybePromise<readonly string[]>, next: State, name: Call[0], args: unknown[]): unknown {
    if (!types.isPromise(cookies)) return this.#release(next, cookies, name, args)
    if (name === 'writeHead') this.#response.statusCode = args[0] as number
    const held: State = { name: 'held', status: this.#response.statusCode, calls: [], bytes: 0 }
    this.#state = held
    // Also an error that the application would have got from its call, such as for an invalid header.
    this.#releaseAfter(cookies, held, next).catch((error: unknown) => this.#fail(error, held.calls))
    return this.call(name, args)
  }

  #release(state: State, cookies: readonly string[], name: Call[0], args: unknown[]): unknown {
    this.#state = state
    const response = this.#response
    if (cookies.length === 0 || response.headersSent) return this.call(name, args)
    const others = name === 'writeHead' ? setHeaders(response, args) : args
    addCookies(response, cookies)
    return this.call(name, others)
  }

  async #releaseAfter(saving: Promise<readonly string[]>, held: State & { name: 'held' }, next: State): Promise<void> {
    const response = this.#response
    const restore = showAsBegun(response)
    let cookies: readonly string[]
    try {
      cookies = await saving
    } catch (error) {
      // The answer may come from the app's error handler, and Express would not call that again.
      if (held.status < 500) throw error
      this.#failure = error
      this.#options.report(error)
      cookies = this.#options.cookies()
    } finally {
      restore()
    }
    response.statusCode = held.status
    this.#release(this.#failure ? RELEASED : next, cookies, ...held.calls[0]!)
    for (const [name, args] of held.calls.slice(1)) this.call(name, args)
    if (held.bytes >= response.writableHighWaterMark) response.emit('drain')
  }

  /** The answer to the error bypasses later middleware, such as a compression that has already ended its body. */
  #fail(error: unknown, calls: readonly Call[]): void {
    const response = Object.assign(this.#response, HOLDING)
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
      // Only a broken body can still tell the browser.
      if (headersSent) response.destroy()
      state.isAppWriting = calls.every(([name]) => name !== 'end')
      for (const [name, args] of calls) this.#drop(name, args)
    }
  }

  /** Acts as a response whose connection is closed. */
  #drop(name: Call[0], args: unknown[]): unknown {
    const callback = args.at(-1)
    if (typeof callback === 'function') systemClock.endOfTurn(() => callback(this.#failure))
    return name === 'write' ? false : this.#response
  }

  save(): MaybePromise<void> {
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
 * Runs `save` before the response begins, and again before a streamed one ends. The app's calls that send something wait.
 * @param save returns `Set-Cookie` headers
 * @param failed called if it fails. Usually, nothing has been sent by then, so that the app can still answer. Errors
 * have the HTTP status as `status`
 * @param cookies returns the `Set-Cookie` headers that the answer to a failure needs
 * @param report called instead of `failed` if the response reports a server error itself
 * @returns a function that saves earlier, so that a framework can handle a failure before it answers
 */
export const holdResponse = (
  response: ServerResponse,
  save: HoldOptions['save'],
  failed: HoldOptions['failed'],
  cookies: HoldOptions['cookies'] = () => [],
  report: HoldOptions['report'] = console.error,
): (() => MaybePromise<void>) => {
  const hold = new Hold(response, { save, failed, cookies, report })
  return () => hold.save()
}

const headersOf = (response: ServerResponse): ResponseHeaders => ({
  get: (name) => response.getHeader(name)?.toString() ?? null,
  set: (name, value) => response.setHeader(name, value),
  delete: (name) => response.removeHeader(name),
  keys: () => response.getHeaderNames(),
})

/** Adds session cookies to a response, which no shared cache may keep then. */
export const addCookies = (response: ServerResponse, cookies: readonly string[]): void => {
  const headers = headersOf(response)
  if (skipsCookies(headers, cookies)) return
  makePrivate(headers)
  const others = response.getHeader('set-cookie')
  // `appendHeader` would change the array that the application may have given.
  response.setHeader('set-cookie', others === undefined ? [...cookies] : ([others, cookies].flat(2) as string[]))
}

/** Answers with the status of a failed save, where no framework does. */
export const answerFailure = (response: ServerResponse, error: unknown): void => {
  if (response.headersSent) response.destroy()
  else response.writeHead((error as { status?: number }).status ?? 500, { 'content-length': 0 }).end()
}

/** Sets the headers among the arguments of `writeHead`, which would replace the cookies, and returns the others. */
const setHeaders = (response: ServerResponse, args: unknown[]): unknown[] => {
  const headers = args.find((arg) => typeof arg === 'object' && arg !== null)
  if (headers === undefined) return args
  const list = Array.isArray(headers) ? headers : Object.entries(headers)
  const flat = Array.isArray(list[0]) ? list.flat(1) : list
  const at = flat.map((_, index) => index).filter((index) => index % 2 === 0)
  for (const index of at) response.removeHeader(flat[index])
  for (const index of at) response.appendHeader(flat[index], flat[index + 1])
  return args.filter((arg) => arg !== headers)
}
