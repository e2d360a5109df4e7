/** Delays a response of Node.js until its session is saved, because the headers carry the cookie. */
import type { ServerResponse } from 'node:http'
import { types } from 'node:util'
import { attempt, type MaybePromise } from '@sojourn/core/internal'
import { withStatus } from './middleware.js'

/** The methods that send headers, or need them to be sent. */
const SENDING = ['writeHead', 'flushHeaders', 'write', 'end'] as const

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

class Hold {
  readonly #response: Headed
  readonly #save: () => MaybePromise<readonly string[]>
  readonly #failed: (error: unknown) => void
  /** The methods that the response had before. */
  readonly #inner: Sending
  /** The result of an early save. */
  #saved: MaybePromise<readonly string[]> | undefined
  /** Calls that wait for the save, or that were dropped because it failed. */
  #held: Call[] | undefined
  #heldBytes = 0
  /** Our methods stay in place and pass calls on, because later middleware may have wrapped them. */
  #isReleased = false

  constructor(response: ServerResponse, save: () => MaybePromise<readonly string[]>, failed: (error: unknown) => void) {
    this.#response = response
    this.#save = save
    this.#failed = failed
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
    if (this.#isReleased) return this.#inner[name].apply(this.#response, args)
    if (this.#held === undefined) {
      const cookies = this.#saved ?? attempt(this.#save)
      if (!types.isPromise(cookies)) return this.#release(cookies, name, args)
      this.#held = []
      // Also an error that the application would have got from its call, such as for an invalid header.
      this.#releaseAfter(cookies, this.#held).catch((error: unknown) => this.#fail(error))
    }
    this.#held.push([name, args])
    if (name !== 'write') return this.#response
    this.#heldBytes += Buffer.byteLength(args[0] as string)
    return !this.#isFull
  }

  /** Makes a stream wait for `drain`. */
  get #isFull(): boolean {
    return this.#heldBytes >= this.#response.writableHighWaterMark
  }

  #release(cookies: readonly string[], name: keyof Sending, args: unknown[]): unknown {
    this.#isReleased = true
    const response = this.#response
    if (cookies.length === 0 || response.headersSent) return this.call(name, args)
    const others = name === 'writeHead' ? setHeaders(response, args) : args
    // `appendHeader` would change the array that the application may have given.
    response.setHeader('set-cookie', [response.getHeader('set-cookie') ?? [], cookies].flat(2) as string[])
    return this.call(name, others)
  }

  /** Meanwhile, the response looks as if it had begun, so that the application does not answer a second time. */
  async #releaseAfter(saving: Promise<readonly string[]>, held: readonly Call[]): Promise<void> {
    const response = this.#response
    const { statusCode } = response
    if (response._header === null) response._header = PENDING
    let cookies: readonly string[]
    try {
      cookies = await saving
    } finally {
      if (response._header === PENDING) response._header = null
    }
    response.statusCode = statusCode
    this.#release(cookies, ...held[0]!)
    for (const [name, args] of held.slice(1)) this.call(name, args)
    if (this.#isFull) response.emit('drain')
  }

  /** The answer to the error bypasses later middleware, such as a compression that has already ended its body. */
  #fail(error: unknown): void {
    const response = Object.assign(this.#response, this.#inner)
    this.#isReleased = false
    if (!response.headersSent) for (const name of ['content-encoding', 'content-length']) response.removeHeader(name)
    this.#failed(withStatus(error))
  }

  save(): MaybePromise<void> {
    if (this.#saved !== undefined || this.#held !== undefined || this.#response.headersSent) return
    const saved = attempt(this.#save)
    this.#saved = saved
    if (!types.isPromise(saved)) return
    return saved.then(
      () => {},
      (error: unknown) => {
        // The answer to the error does not save again.
        this.#saved = []
        throw withStatus(error)
      },
    )
  }
}

/**
 * Runs `save` before the response begins. The application's calls that send something wait.
 * @param save returns `Set-Cookie` headers
 * @param failed called if it fails. Usually, nothing has been sent by then, so that the application can still answer.
 * Errors have the HTTP status as `status`
 * @returns a function that saves earlier, so that a framework can handle a failure before it answers
 */
export const holdResponse = (
  response: ServerResponse,
  save: () => MaybePromise<readonly string[]>,
  failed: (error: unknown) => void,
): (() => MaybePromise<void>) => {
  const hold = new Hold(response, save, failed)
  return () => hold.save()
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
  const flat = Array.isArray(headers) ? headers : Object.entries(headers).flat(1)
  const at = flat.map((_, index) => index).filter((index) => index % 2 === 0)
  for (const index of at) response.removeHeader(flat[index])
  for (const index of at) response.appendHeader(flat[index], flat[index + 1])
  return args.filter((arg) => arg !== headers)
}
