/**
 * The protocol for requests between a region's processes that are not session calls: handshakes, the steps of a move,
 * and the questions of operators.
 *
 * Each request opens its own connection to the port for session calls. Its first frame is JSON, by which the port tells
 * it from a session client. An answer can be large, such as a backup, so it comes in *parts*. The caller asks for each
 * next part with an empty frame, so neither side buffers more than one.
 */
import {
  type Clock,
  type Connection,
  type ConnectionHandler,
  isSojournError,
  parseError,
  pause,
  SojournError,
} from '@sojourn/core/internal'
import { type SocketConnection, type SocketHandler, tryParseJson } from '@sojourn/net'

const OPENING_BRACE = 0x7b
const EMPTY_FRAME = new Uint8Array()

// The first byte of each frame of an answer says what the frame is.

/** A chunk of a long part. More chunks follow. */
const MORE = 0
/** The last or only chunk of a part. */
const PART = 1
/** The text of an error, which ends the answer. */
const FAILED = 2
/** The end of a complete answer. */
const END = 3

const MAX_CHUNK_BYTES = 512 * 1024
/** A request fails if the other process is silent for this long. */
const SILENCE_TIMEOUT_MS = 30_000

const NULL_HANDLER: ConnectionHandler = { opened() {}, received() {}, drained() {}, closed() {} }

/** Closes a connection, and returns a handler that ignores its remaining events. */
export const refuse = (connection: Connection, reason: string): ConnectionHandler => {
  connection.close(reason)
  return NULL_HANDLER
}

/** Answers a request in parts. If it throws, the other process receives the error's code and message. */
export type AnswerRequest = (request: unknown) => AsyncIterable<Uint8Array>

/** The first frame of a connection. The token proves that the sender belongs to the region. */
interface RequestFrame {
  readonly token: string
  readonly request: unknown
}

const encodeFrame = (kind: number, bytes: Uint8Array): Uint8Array => Buffer.concat([Uint8Array.of(kind), bytes])

export const encodeJson = (value: unknown): Uint8Array => Buffer.from(JSON.stringify(value ?? null))

const sendPart = (connection: Connection, part: Uint8Array): void => {
  let offset = 0
  for (; part.length - offset > MAX_CHUNK_BYTES; offset += MAX_CHUNK_BYTES)
    connection.send(encodeFrame(MORE, part.subarray(offset, offset + MAX_CHUNK_BYTES)))
  connection.send(encodeFrame(PART, part.subarray(offset)))
}

/**
 * Lets several protocols share a port. A connection goes to `clientHandler`, unless its first frame selects another.
 * @param selectHandler returns the handler for the further frames, or undefined for the frame of a session client
 */
export const dispatchByFirstFrame = (
  clientHandler: SocketHandler,
  selectHandler: (frame: Uint8Array) => SocketHandler | undefined,
) => {
  let handler: SocketHandler | undefined
  return {
    received(frame) {
      if (handler) return handler.received(frame)
      handler = selectHandler(frame) ?? clientHandler
      if (handler === clientHandler) clientHandler.received(frame)
      else clientHandler.closed('not a client')
    },
    receiving: (bytes) => (handler ?? clientHandler).receiving?.(bytes),
    drained: () => (handler ?? clientHandler).drained(),
    closed: (...reason) => (handler ?? clientHandler).closed(...reason),
  } satisfies SocketHandler
}

/**
 * Answers the request in a connection's first frame. Returns undefined if the frame is no request.
 * @param onError reports an unexpected error. The other process does not receive its text
 */
export const serveRequest = (
  socket: SocketConnection,
  frame: Uint8Array,
  isMember: (token: string) => boolean,
  answer: AnswerRequest,
  onError: (error: unknown) => void,
) => {
  if (frame[0] !== OPENING_BRACE) return undefined
  const { token, request } = (tryParseJson(Buffer.from(frame).toString()) ?? {}) as Partial<RequestFrame>
  if (typeof token !== 'string' || !isMember(token))
    return refuse(socket, 'TOKEN_REFUSED: the process does not belong to the region')
  socket.authenticated()
  const parts = answer(request)[Symbol.asyncIterator]()
  let isProducingPart = false
  const sendNext = async () => {
    // A caller that asks again before it has its part breaks the protocol.
    if (isProducingPart) return socket.destroy()
    isProducingPart = true
    try {
      const { done, value } = await parts.next()
      isProducingPart = false
      if (done) socket.send(encodeFrame(END, EMPTY_FRAME))
      else sendPart(socket, value)
    } catch (error) {
      if (!isSojournError(error)) onError(error)
      const text = isSojournError(error) ? error.message : 'STORE_FAILED: a process failed. Its log has the error'
      socket.send(encodeFrame(FAILED, Buffer.from(text)))
    }
  }
  void sendNext()
  return { ...NULL_HANDLER, received: () => void sendNext(), closed: () => void parts.return?.().catch(onError) }
}

/**
 * The cause of a CONNECTION_LOST is the bare reason, such as the error of the dial. A process that stops before it has
 * read the request closes with LINK_CLOSED. It has left, too, so callers must turn to the next owner.
 */
const errorFromReason = (reason: string): Error => {
  const error = parseError(reason)
  if (error && error.code !== 'LINK_CLOSED') return error
  return new SojournError('CONNECTION_LOST', `a process of the region left: ${reason}`, { cause: reason })
}

/**
 * Sends a request to another process, and yields the parts of its answer.
 * @throws the error of the other process; CONNECTION_LOST
 */
export const askProcess = async function* (
  dial: (handler: ConnectionHandler, maxFrameBytes: number) => Connection,
  clock: Clock,
  requestFrame: RequestFrame,
  signal?: AbortSignal,
): AsyncGenerator<Uint8Array> {
  // The unread frames, which belong to one part at most. A string is the reason why the connection has closed.
  const inbox: (Uint8Array | string)[] = []
  let wake = () => {}
  const receive = (item: Uint8Array | string) => {
    inbox.push(typeof item === 'string' ? item : new Uint8Array(item))
    wake()
  }
  const opened = () => connection.send(encodeJson(requestFrame))
  const connection = dial({ ...NULL_HANDLER, opened, received: receive, closed: receive }, MAX_CHUNK_BYTES + 1)
  const chunks: Uint8Array[] = []
  const abort = () => receive('the request was cancelled')
  signal?.addEventListener('abort', abort)
  try {
    for (;;) {
      if (inbox.length === 0) {
        const silence = pause(clock, SILENCE_TIMEOUT_MS)
        silence.timer.hold()
        wake = silence.end
        await silence.over
      }
      const frame = inbox.shift() ?? `silent for ${SILENCE_TIMEOUT_MS} ms`
      if (typeof frame === 'string') throw errorFromReason(frame)
      if (frame[0] === FAILED) throw errorFromReason(Buffer.from(frame.subarray(1)).toString())
      if (frame[0] === END) return
      chunks.push(frame.subarray(1))
      if (frame[0] === MORE) continue
      yield Buffer.concat(chunks.splice(0))
      connection.send(EMPTY_FRAME)
    }
  } finally {
    signal?.removeEventListener('abort', abort)
    connection.close('answered')
  }
}
