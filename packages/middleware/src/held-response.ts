/** Delays a response of Node.js until its session is saved, because the headers carry the cookie. */
import type { ServerResponse } from 'node:http'
import { types } from 'node:util'
import { attempt, type MaybePromise, systemClock } from '@sojourn/core/internal'
import { withStatus } from './middleware.js'
import { cachingOf, makePrivate, type ResponseHeaders, skipsCookies } from './shared-caches.js'

/** The methods that send headers, or need them to be sent. */
const SENDING = ['writeHead', 'flushHeaders', 'write', 'end'] as const

/** Headers that describe the app's body, and not the answer to an error. */
const BODY_HEADERS = ['content-encoding', 'content-length', 'content-disposition']

const HOLD = Symbol('sojourn.hold')

type Send = (...args: unknown[]) => unknown
type Sending = Record<(typeof SENDING)[number], Send>

/** All responses share these functions: closures would give each response its own shape, which slows down its framework. */
const HOLDING = Object.fromEntries(
  SENDING.map((name) => [
    name,
    function (this: Sending & { [HOLD]: Hold }, ...args: unknown[]) {
      return this[HOLD].call(name, args)
    },
  ]),
) as unknown as Sending

type Call = [name: keyof Sending, args: unknown[]]

/** Node.js derives `headersSent` from this field, and refuses changes of headers once it is set. */
type Headed = ServerResponse & { _header?: string | null }
const PENDING = 'pending'

interface HoldOptions {
  /** Returns `Set-Cookie` headers. */
  readonly save: () => MaybePromise<readonly string[]>
  readonly failed: (error: unknown) => void
  /** Returns the `Set-Cookie` headers for the answer to a failed save. */
  readonly cookies: (() => readonly string[]) | undefined
}

type State =
  /** The app has sent nothing. `saved` is the result of an early save. */
  | { readonly name: 'open'; readonly saved?: MaybePromise<readonly string[]> }
  /** The app's calls wait for the save. */
  | { readonly name: 'held'; readonly calls: Call[]; bytes: number }
  /** Our methods stay in place and pass calls on, because later middleware may have wrapped them. */
  | { readonly name: 'released' }
  /** The save has failed, and the app may still be writing its body. `status` is the one that it had chosen. */
  | { readonly name: 'failed'; readonly status: number; isAppWriting: boolean }
  /** An error handler has begun to answer the failure. */
  | { readonly name: 'answering' }

const OPEN: State = { name: 'open' }
const RELEASED: State = { name: 'released' }

class Hold {
  readonly #response: Headed
  readonly #options: HoldOptions
  /** The methods that the response had before. */
  readonly #inner: Sending
  #state = OPEN
  /** The error of the save, for the callbacks of dropped calls. */
  #failure: unknown

  constructor(response: ServerResponse, options: HoldOptions) {
    this.#response = response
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

  call(name: keyof Sending, args: unknown[]): unknown {
    const [state, response] = [this.#state, this.#response]
    switch (state.name) {
      case 'released':
        return this.#inner[name].apply(response, args)
      case 'open':
        return this.#begin(state.saved ?? attempt(this.#options.save), name, args)
      case 'held':
        state.calls.push([name, args])
        if (name !== 'write') return response
        state.bytes += Buffer.byteLength(args[0] as string)
        return state.bytes < response.writableHighWaterMark
      case 'failed':
        // Error handlers set a status or a length. The rest of the app's body must not pass for a whole one.
        if (!state.isAppWriting || response.statusCode !== state.status || response.hasHeader('content-length'))
          return this.#release({ name: 'answering' }, this.#options.cookies?.() ?? [], name, args)
        state.isAppWriting = name !== 'end'
        return this.#drop(name, args)
      case 'answering':
        return response.writableEnded ? this.#drop(name, args) : this.#inner[name].apply(response, args)
    }
  }

  #begin(cookies: MaybePromise<readonly string[]>, name: keyof Sending, args: unknown[]): unknown {
    if (!types.isPromise(cookies)) return this.#release(RELEASED, cookies, name, args)
    const held: State = { name: 'held', calls: [], bytes: 0 }
    this.#state = held
    // Also an error that the application would have got from its call, such as for an invalid header.
    this.#releaseAfter(cookies, held).catch((error: unknown) => this.#fail(error, held.calls))
    return this.call(name, args)
  }

  #release(state: State, cookies: readonly string[], name: keyof Sending, args: unknown[]): unknown {
    this.#state = state
    const response = this.#response
    if (cookies.length === 0 || response.headersSent) return this.call(name, args)
    const others = name === 'writeHead' ? setHeaders(response, args) : args
    addCookies(response, cookies)
    return this.call(name, others)
  }

  /** Meanwhile, the response looks as if it had begun, so that the application does not answer a second time. */
  async #releaseAfter(saving: Promise<readonly string[]>, held: State & { name: 'held' }): Promise<void> {
    const response = this.#response
    const { statusCode } = response
    if (response._header === null) response._header = PENDING
    let cookies: readonly string[]
    try {
      cookies = await saving
    } catch (error) {
      // It may come from the app's error handler, and Express would not call that again.
      const [name, args] = held.calls[0]!
      if ((name === 'writeHead' ? Number(args[0]) : statusCode) < 500) throw error
      cookies = this.#options.cookies?.() ?? []
    } finally {
      if (response._header === PENDING) response._header = null
    }
    response.statusCode = statusCode
    this.#release(RELEASED, cookies, ...held.calls[0]!)
    for (const [name, args] of held.calls.slice(1)) this.call(name, args)
    if (held.bytes >= response.writableHighWaterMark) response.emit('drain')
  }

  /** The answer to the error bypasses later middleware, such as a compression that has already ended its body. */
  #fail(error: unknown, calls: readonly Call[]): void {
    const response = Object.assign(this.#response, HOLDING)
    if (!response.headersSent) {
      for (const name of BODY_HEADERS) response.removeHeader(name)
      makePrivate(headersOf(response))
    }
    const state: State = { name: 'failed', status: response.statusCode, isAppWriting: false }
    this.#state = state
    this.#failure = error
    try {
      this.#options.failed(withStatus(error))
    } finally {
      state.isAppWriting = calls.every(([name]) => name !== 'end')
      for (const [name, args] of calls) this.#drop(name, args)
    }
  }

  /** Acts as a response whose connection is closed. */
  #drop(name: keyof Sending, args: unknown[]): unknown {
    const callback = args.at(-1)
    if (typeof callback === 'function') systemClock.endOfTurn(() => callback(this.#failure))
    return name === 'write' ? false : this.#response
  }

  save(): MaybePromise<void> {
    if (this.#state !== OPEN || this.#response.headersSent) return
    const saved = attempt(this.#options.save)
    this.#state = { name: 'open', saved }
    if (!types.isPromise(saved)) return
    return saved.then(
      (cookies) => {
        if (this.#state.name === 'open') this.#state = { name: 'open', saved: cookies }
      },
      (error: unknown) => {
        // The answer to the error does not save again.
        if (this.#state.name === 'open') this.#state = { name: 'open', saved: this.#options.cookies?.() ?? [] }
        throw withStatus(error)
      },
    )
  }
}

/**
 * Runs `save` before the response begins. The application's calls that send something wait.
 * @param save returns `Set-Cookie` headers
 * @param failed called if it fails, unless the response reports a server error itself. Usually, nothing has been sent
 * by then, so that the application can still answer. Errors have the HTTP status as `status`
 * @param cookies returns the `Set-Cookie` headers that the answer to a failure needs
 * @returns a function that saves earlier, so that a framework can handle a failure before it answers
 */
export const holdResponse = (
  response: ServerResponse,
  save: () => MaybePromise<readonly string[]>,
  failed: (error: unknown) => void,
  cookies?: () => readonly string[],
): (() => MaybePromise<void>) => {
  const hold = new Hold(response, { save, failed, cookies })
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
  const caching = cachingOf(headers)
  if (skipsCookies(caching, cookies)) return
  makePrivate(headers, caching)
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
