/**
 * Carries frames between the processes of one machine, over a Unix socket or a Windows named pipe. It offers the same
 * `Connection` interface as the WebSocket transport, with a simple length-prefixed framing.
 */
import { timingSafeEqual } from 'node:crypto'
import { existsSync, rmSync } from 'node:fs'
import { connect, createServer, type Server, Socket } from 'node:net'
import { type ConnectionHandler, SojournError } from '@sojourn/core/internal'
import { addressToDial, addressToListen, type Passwords } from './local-address.js'
import type { SocketConnection, SocketHandler } from './websocket.js'
import { errorText, faultOf } from './websocket-faults.js'

/** A frame begins with its length. The highest bit flags the closing frame, whose body is the reason for closing. */
const HEADER_BYTES = 4
const CLOSING_FLAG = 0x8000_0000
const MAX_REASON_BYTES = 1_024
const MAX_COPIED_BYTES = 16 * 1_024
/** The most connections to a named pipe that have not sent the password yet. Beyond it, the oldest is closed. */
const MAX_UNVERIFIED_SOCKETS = 256

/**
 * All sockets whose handlers only borrow their frames read into this buffer. A new one for each read would make V8 run
 * full collections all the time (ADR 80). It is larger than Linux's socket buffer, so a read seldom splits a frame.
 */
const sharedReadBuffer = Buffer.allocUnsafeSlow(256 * 1_024)

class LocalConnection implements SocketConnection {
  readonly #socket: Socket
  readonly #maxFrameBytes: number
  #handler: SocketHandler | undefined
  #chunks: Buffer[] = []
  #receivedBytes = 0
  #closeReason: string | undefined
  #error: Error | undefined
  #awaitsPassword = false

  constructor(socket: Socket, maxFrameBytes: number) {
    // The socket must not keep the process alive; only a pending call does.
    this.#socket = socket.unref()
    this.#maxFrameBytes = maxFrameBytes
  }

  /** @param password the listener's password, for a named pipe. The connection opens once that has arrived */
  attach(handler: SocketHandler, password?: string): void {
    this.#handler = handler
    this.#awaitsPassword = password !== undefined
    const startReading = () => {
      this.#awaitsPassword = false
      this.#socket.on('data', (chunk: Buffer) => this.#onData(chunk))
    }
    if (password === undefined) startReading()
    else
      expectPassword(this.#socket, password, () => {
        startReading()
        handler.opened?.()
      })
    this.#socket
      .on('drain', () => this.#handler?.drained())
      .on('error', (error) => {
        this.#error ??= error
      })
      .on('close', () => this.#onClose())
  }

  #onClose(): void {
    const handler = this.#handler
    this.#handler = undefined
    const error = this.#error
    const why = this.#closeReason ?? (error ? errorText(error) : 'the connection was cut')
    handler?.closed(why, undefined, this.#closeReason === undefined ? (error && faultOf(error)) || 'reset' : undefined)
  }

  #onData(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#receivedBytes += chunk.length
    try {
      this.#passFrames()
    } finally {
      // The next read of any socket overwrites the shared buffer. Only the last chunk can point into it.
      const rest = this.#chunks.pop()!
      if (rest.length > 0) this.#chunks.push(rest.buffer === sharedReadBuffer.buffer ? Buffer.from(rest) : rest)
    }
  }

  /** Passes on each complete frame. Chunks are joined only if a header or frame spans several. */
  #passFrames(): void {
    while (this.#handler && this.#receivedBytes >= HEADER_BYTES) {
      if (this.#chunks[0]!.length < HEADER_BYTES) this.#concatChunks()
      const header = this.#chunks[0]!.readUInt32LE(0)
      const isClosing = header >= CLOSING_FLAG
      const length = isClosing ? header - CLOSING_FLAG : header
      if (length > (isClosing ? MAX_REASON_BYTES : this.#maxFrameBytes)) {
        this.#closeReason = `FRAME_TOO_LARGE: a frame of ${length} bytes`
        this.#socket.destroy()
        return
      }
      const end = HEADER_BYTES + length
      if (this.#receivedBytes < end) return
      if (this.#chunks[0]!.length < end) this.#concatChunks()
      const [first] = this.#chunks
      const frame = first!.subarray(HEADER_BYTES, end)
      this.#chunks[0] = first!.subarray(end)
      this.#receivedBytes -= end
      if (!isClosing) this.#handler.received(frame)
      else {
        this.#closeReason = frame.toString()
        this.#socket.end()
        return
      }
    }
  }

  #concatChunks(): void {
    this.#chunks = [Buffer.concat(this.#chunks)]
  }

  send(frame: Uint8Array): void {
    this.#write(frame.length, frame)
  }

  #write(header: number, body: Uint8Array): void {
    if (this.#awaitsPassword || !this.#socket.writable) return
    // Copying a short frame into one buffer with its header costs less than writing two buffers.
    const isShort = body.length <= MAX_COPIED_BYTES
    const prefix = Buffer.allocUnsafe(isShort ? HEADER_BYTES + body.length : HEADER_BYTES)
    prefix.writeUInt32LE(header, 0)
    if (isShort) {
      prefix.set(body, HEADER_BYTES)
      this.#socket.write(prefix)
      return
    }
    this.#socket.cork()
    this.#socket.write(prefix)
    this.#socket.write(body)
    this.#socket.uncork()
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  close(why: string): void {
    const reason = Buffer.from(why).subarray(0, MAX_REASON_BYTES)
    this.#closeReason ??= why
    this.#write(CLOSING_FLAG + reason.length, reason)
    this.#socket.destroySoon()
  }

  /** Does nothing, because the directory's permissions or the password have already authenticated the other side. */
  authenticated(): void {}

  pause(): void {
    this.#socket.pause()
  }

  resume(): void {
    this.#socket.resume()
  }

  destroy(): void {
    this.#socket.destroy()
  }
}

/** Calls `onVerified` if the first chunk begins with the password, and otherwise destroys the socket. */
const expectPassword = (socket: Socket, password: string, onVerified: () => void): void => {
  const expected = Buffer.from(password)
  socket.once('data', (chunk: Buffer) => {
    const received = chunk.subarray(0, expected.length)
    if (received.length < expected.length || !timingSafeEqual(received, expected)) return void socket.destroy()
    onVerified()
    if (chunk.length > received.length) socket.emit('data', chunk.subarray(received.length))
  })
}

export class LocalListener {
  readonly #path: string
  #server: Server | undefined
  readonly #onConnection: (socket: Socket) => void
  readonly #sockets = new Set<Socket>()
  readonly #unverifiedSockets = new Set<Socket>()
  #passwords: Passwords | undefined
  #isStopped = false

  constructor(path: string, onConnection: (socket: Socket) => void) {
    this.#path = path
    this.#onConnection = onConnection
  }

  #admit(socket: Socket): void {
    this.#sockets.add(socket)
    socket.once('close', () => {
      this.#sockets.delete(socket)
      this.#unverifiedSockets.delete(socket)
    })
    const passwords = this.#passwords
    if (passwords === undefined) this.#onConnection(socket)
    else this.#verify(socket, passwords)
  }

  #verify(socket: Socket, passwords: Passwords): void {
    this.#unverifiedSockets.add(socket.unref().on('error', () => {}))
    if (this.#unverifiedSockets.size > MAX_UNVERIFIED_SOCKETS) this.#unverifiedSockets.values().next().value?.destroy()
    expectPassword(socket, passwords.other, () => {
      this.#unverifiedSockets.delete(socket)
      socket.write(passwords.own)
      this.#onConnection(socket)
    })
  }

  async listen(): Promise<void> {
    const server = createServer((socket) => this.#admit(socket)).unref()
    this.#server = server
    try {
      const { path, passwords, removeLink } = addressToListen(this.#path)
      this.#passwords = passwords
      await new Promise<void>((resolve, reject) => {
        // Otherwise, workers of node:cluster would ask their primary to listen.
        server.on('error', reject).listen({ path, exclusive: true }, resolve)
      }).finally(removeLink)
    } catch (cause) {
      server.close()
      if (cause instanceof SojournError) throw cause
      const text = `${this.#path}: cannot listen for other processes (${(cause as Error).message}). If this is a shared folder of a virtual machine or a network drive, set location to a local disk or a named volume`
      throw new SojournError('STORE_FAILED', text, { cause })
    }
  }

  /** Listens again if the file at its path was deleted. @throws STORE_FAILED */
  async restore(): Promise<void> {
    if (this.#isStopped || existsSync(this.#path)) return
    this.#server?.close()
    await this.listen()
  }

  /** Accepts no more connections, and keeps the open ones. */
  stop(): void {
    if (this.#isStopped) return
    this.#isStopped = true
    this.#server?.close()
    // Node.js removes neither the file of a pipe, nor a socket that was reached through a link.
    try {
      rmSync(this.#path, { force: true })
    } catch {
      // The other processes will remove the stale file.
    }
  }

  /** Closes all connections, and resolves when they have ended. */
  async close(): Promise<void> {
    this.stop()
    await Promise.all([...this.#sockets].map((socket) => new Promise((done) => socket.once('close', done).destroy())))
  }
}

/**
 * Listens for other processes of this machine. Only users who may enter the directory can connect.
 * @example const listener = await listenLocally('./data/processes/1.sock', maxFrameBytes, accept)
 * @throws STORE_FAILED if the socket cannot be created
 */
export const listenLocally = async (
  path: string,
  maxFrameBytes: number,
  accept: (connection: SocketConnection) => SocketHandler,
): Promise<LocalListener> => {
  const listener = new LocalListener(path, (socket) => {
    const connection = new LocalConnection(socket, maxFrameBytes)
    connection.attach(accept(connection))
  })
  await listener.listen()
  return listener
}

/** Opens a socket whose chunks are valid only during their `data` event. */
const connectWithSharedBuffer = (path: string): Socket => {
  const callback = (length: number): boolean => {
    socket.emit('data', sharedReadBuffer.subarray(0, length))
    return true
  }
  const socket = connect({ path, onread: { buffer: sharedReadBuffer, callback } })
  return socket
}

/** Connects to a path. It never throws: every failure is emitted as an error of the socket. */
const connectTo = (
  path: string,
  borrowsFrames = false,
): { readonly socket: Socket; readonly passwords?: Passwords | undefined } => {
  try {
    const { path: address, passwords, removeLink } = addressToDial(path)
    const socket = borrowsFrames ? connectWithSharedBuffer(address) : connect(address)
    return { socket: removeLink ? socket.once('connect', removeLink).once('close', removeLink) : socket, passwords }
  } catch (error) {
    return { socket: new Socket().destroy(error as Error) }
  }
}

/**
 * Connects to another process of this machine. Errors are passed to `handler.closed`.
 * @example const connection = dialLocally('./data/processes/1.sock', handler, maxFrameBytes)
 */
export const dialLocally = (path: string, handler: ConnectionHandler, maxFrameBytes: number): SocketConnection => {
  const { socket, passwords } = connectTo(path, handler.borrowsFrames)
  const connection = new LocalConnection(socket, maxFrameBytes)
  connection.attach(handler, passwords?.other)
  if (passwords) socket.write(passwords.own)
  else socket.once('connect', () => handler.opened?.())
  return connection
}

const NO_LISTENER_CODES = ['ECONNREFUSED', 'ENOENT', 'ENOTSOCK']

/**
 * Resolves to false only if it is certain that no process listens at this path. A paused process with a full backlog is
 * still listening, and running out of file descriptors proves nothing.
 * @example if (!(await isListening('./data/processes/1.sock'))) removeProcess()
 */
export const isListening = (path: string): Promise<boolean> =>
  new Promise((resolve) => {
    const { socket } = connectTo(path)
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', ({ code = '' }: NodeJS.ErrnoException) => resolve(!NO_LISTENER_CODES.includes(code)))
  })
