/**
 * Queues an app's calls on a Node.js response, and makes the response look as if they had been made.
 *
 * Apps and frameworks decide by a response's flags: they check `headersSent` before they send an error, and
 * `writableEnded` before they write. If the flags lagged behind the calls, correct code would respond twice. Holding
 * the bytes at the socket would keep the flags real, but the response's cookie and status depend on the save.
 */
import type { ServerResponse } from 'node:http'
import { types } from 'node:util'
import { isPlainObject, systemClock } from '@sojourn/core/internal'

/** The methods that send the headers, directly or implicitly. */
export const SENDING_METHODS = ['writeHead', 'flushHeaders', 'write', 'end'] as const

export type SendingMethod = (typeof SENDING_METHODS)[number]
/** The compression middleware adds `flush`. */
export type QueuedMethod = SendingMethod | 'flush'
export type ResponseCall = [name: QueuedMethod, args: unknown[]]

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
export const hasEnded = (response: ServerResponse): boolean =>
  !(response as QueuedResponse)[QUEUE] && response.writableEnded

export const isChunk = (value: unknown): value is string | Uint8Array =>
  typeof value === 'string' || types.isUint8Array(value)

/** Discards a call, and gives its callback the error. Returns what Node.js returns for a call that has failed. */
export const discardCall = (response: ServerResponse, [name, args]: ResponseCall, error: unknown): unknown => {
  const callback = args.at(-1)
  if (typeof callback === 'function') systemClock.endOfTurn(() => callback(error))
  return name === 'write' ? false : response
}

export const hasBody = ([name, [chunk]]: ResponseCall): boolean => isChunk(chunk) && (name === 'write' || chunk !== '')

/**
 * Discards a write after the end. Until a response has left, Node.js would also emit an error that ends the process.
 * The wait for a save prolongs that time, so a write that is harmless without sessions would become a crash.
 */
export const discardAfterEnd = (response: ServerResponse, call: ResponseCall): unknown =>
  discardCall(response, call, new ResponseError('ERR_STREAM_WRITE_AFTER_END', 'write after end'))

/**
 * True if a Lambda adapter would return this response, still empty, as soon as it looks ended. serverless-http and
 * serverless-express give a response a plain object as its socket, call the app, and then check its flags once. If it
 * has not ended, they wait with one listener for `error`, `end` and `finish`, and from then on ignore the flags.
 */
const isCollectedOnceEnded = (response: ServerResponse): boolean =>
  isPlainObject(response.socket) &&
  !response.listeners('end').some((listener) => response.listeners('error').includes(listener))

export class CallQueue {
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
