/** Requests between the processes of a region that are not session calls, such as those of operators. */
import type { Dial } from '@sojourn/client'
import {
  type Clock,
  type Connection,
  type ConnectionHandler,
  isSojournError,
  parseError,
  SojournError,
  type Timer,
} from '@sojourn/core/internal'
import { jsonIn, type SocketConnection, type SocketHandler } from '@sojourn/net'

/**
 * Each request has a connection. Its first frame is JSON, which no frame of a client is. Every further frame asks for
 * the next part of the answer, so nothing is read ahead.
 */
const JSON_START = 0x7b
const NEXT = new Uint8Array()

/** The first byte of a frame of the answer. Long parts take several frames. */
const [MORE, PART, FAILED, END] = [0, 1, 2, 3]

const MAX_PIECE_BYTES = 512 * 1024
/** A process that is silent for longer will not answer. */
const SILENCE_MS = 30_000

/** The handler of a connection that was refused. */
export const IGNORED: ConnectionHandler = { opened() {}, received() {}, drained() {}, closed() {} }

/** Answers a request in parts. The other process gets the code and message of an error. */
export type AnswerRequest = (request: unknown) => AsyncIterable<Uint8Array>

interface Opening {
  readonly token: string
  readonly request: unknown
}

const framed = (kind: number, bytes: Uint8Array): Uint8Array => {
  const frame = new Uint8Array(bytes.length + 1)
  frame[0] = kind
  frame.set(bytes, 1)
  return frame
}

const sendPart = (connection: Connection, part: Uint8Array): void => {
  let at = 0
  for (; part.length - at > MAX_PIECE_BYTES; at += MAX_PIECE_BYTES)
    connection.send(framed(MORE, part.subarray(at, at + MAX_PIECE_BYTES)))
  connection.send(framed(PART, part.subarray(at)))
}

export interface ProcessAnswerOptions {
  /** Checks the token of the other process. */
  readonly isMember: (token: string) => boolean
  readonly answer: AnswerRequest
  /** Reports an unexpected error, whose text the other process does not get. */
  readonly failed: (error: unknown) => void
}

class Answer implements SocketHandler {
  readonly #socket: SocketConnection
  readonly #parts: AsyncIterator<Uint8Array>
  readonly #failed: (error: unknown) => void
  #isBusy = false

  constructor(socket: SocketConnection, parts: AsyncIterable<Uint8Array>, failed: (error: unknown) => void) {
    this.#socket = socket
    this.#parts = parts[Symbol.asyncIterator]()
    this.#failed = failed
    this.received()
  }

  received(): void {
    if (this.#isBusy) {
      this.#socket.destroy()
      return
    }
    this.#isBusy = true
    this.#next().catch((error: unknown) => {
      if (!isSojournError(error)) this.#failed(error)
      const text = isSojournError(error) ? error.message : 'STORE_FAILED: a process failed. Its log has the error'
      this.#socket.send(framed(FAILED, Buffer.from(text)))
    })
  }

  async #next(): Promise<void> {
    const { done, value } = await this.#parts.next()
    this.#isBusy = false
    if (done) this.#socket.send(framed(END, NEXT))
    else sendPart(this.#socket, value)
  }

  drained(): void {}

  closed(): void {
    this.#parts.return?.().catch(this.#failed)
  }
}

/**
 * The handler of a connection that belongs to a client, unless its first frame shows otherwise.
 * @param take returns the handler of the further frames, or undefined for a client's frame
 */
export const byFirstFrame = (client: SocketHandler, take: (frame: Uint8Array) => SocketHandler | undefined) => {
  let handler: SocketHandler | undefined
  return {
    received(frame) {
      if (handler) return handler.received(frame)
      handler = take(frame) ?? client
      if (handler === client) client.received(frame)
      else client.closed('not a client')
    },
    receiving: (bytes) => (handler ?? client).receiving?.(bytes),
    drained: () => (handler ?? client).drained(),
    closed: (...why) => (handler ?? client).closed(...why),
  } satisfies SocketHandler
}

/** Answers the request with which a connection begins. Undefined if it begins otherwise. */
export const answering = (
  socket: SocketConnection,
  frame: Uint8Array,
  { isMember, answer, failed }: ProcessAnswerOptions,
) => {
  if (frame[0] !== JSON_START) return undefined
  const { token, request } = (jsonIn(Buffer.from(frame).toString()) ?? {}) as Partial<Opening>
  if (typeof token !== 'string' || !isMember(token)) {
    socket.close('TOKEN_REFUSED: the process does not belong to the region')
    return IGNORED
  }
  socket.authenticated()
  return new Answer(socket, answer(request), failed)
}

/** Receives the parts of an answer, one at a time. */
class Asking implements ConnectionHandler {
  readonly #clock: Clock
  readonly #opened: () => void
  #pieces: Uint8Array[] = []
  #error: Error | undefined
  #settle = { resolve: (_part: Uint8Array | undefined) => {}, reject: (_error: Error) => {} }

  constructor(clock: Clock, opened: () => void) {
    this.#clock = clock
    this.#opened = opened
  }

  /** Undefined after the last part. */
  async next(): Promise<Uint8Array | undefined> {
    let silence: Timer | undefined
    try {
      return await new Promise((resolve, reject) => {
        this.#settle = { resolve, reject }
        if (this.#error) reject(this.#error)
        silence = this.#clock.after(SILENCE_MS, () => this.closed(`silent for ${SILENCE_MS} ms`))
        silence.hold()
      })
    } finally {
      silence?.cancel()
    }
  }

  opened(): void {
    this.#opened()
  }

  received(frame: Uint8Array): void {
    const [kind] = frame
    const body = frame.slice(1)
    if (kind === END) this.#settle.resolve(undefined)
    else if (kind === FAILED) this.closed(Buffer.from(body).toString())
    else this.#pieces.push(body)
    if (kind === PART) this.#settle.resolve(Buffer.concat(this.#pieces.splice(0)))
  }

  drained(): void {}

  closed(why: string): void {
    this.#error ??= parseError(why) ?? new SojournError('CONNECTION_LOST', `a process of the region left: ${why}`)
    this.#settle.reject(this.#error)
  }
}

export interface AskOptions {
  readonly dial: Dial
  readonly clock: Clock
  readonly token: string
  readonly connectTimeoutMs: number
}

/**
 * Sends a request to another process, and yields the parts of its answer.
 * @throws the error of the other process; CONNECTION_LOST
 */
export const askProcess = async function* (
  { dial, clock, token, connectTimeoutMs }: AskOptions,
  address: string,
  request: unknown,
): AsyncGenerator<Uint8Array> {
  const opening: Opening = { token, request }
  const asking = new Asking(clock, () => connection.send(Buffer.from(JSON.stringify(opening))))
  const connection = dial(address, asking, { maxFrameBytes: MAX_PIECE_BYTES + 1, connectTimeoutMs, tls: {} })
  try {
    for (let part = await asking.next(); part; part = await asking.next()) {
      yield part
      connection.send(NEXT)
    }
  } finally {
    connection.close('answered')
  }
}
