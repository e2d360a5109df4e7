/** Frames between processes of one machine, over a Unix socket or a named pipe. */
import { mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, dirname, join } from 'node:path'
import { type ConnectionHandler, SojournError } from '@sojourn/core/internal'
import type { SocketConnection, SocketHandler } from './websocket.js'
import { faultOf, textOf } from './websocket-faults.js'

/** A frame begins with its length. The highest bit marks the last one, which is the reason of a close. */
const HEADER_BYTES = 4
const CLOSING = 0x8000_0000
const MAX_REASON_BYTES = 1_024
const MAX_COPIED_BYTES = 16 * 1_024
/** Systems limit the path of a Unix socket: macOS to 103 bytes, Linux to 107. */
const MAX_PATH_BYTES = 103

class LocalConnection implements SocketConnection {
  readonly #socket: Socket
  readonly #maxFrameBytes: number
  #handler: SocketHandler | undefined
  #chunks: Buffer[] = []
  #buffered = 0
  #why: string | undefined
  #error: Error | undefined

  constructor(socket: Socket, maxFrameBytes: number) {
    // Only an open call keeps the process alive.
    this.#socket = socket.unref()
    this.#maxFrameBytes = maxFrameBytes
  }

  attach(handler: SocketHandler): void {
    this.#handler = handler
    this.#socket
      .on('connect', () => handler.opened?.())
      .on('data', (chunk: Buffer) => this.#read(chunk))
      .on('drain', () => this.#handler?.drained())
      .on('error', (error) => {
        this.#error ??= error
      })
      .on('close', () => this.#closed())
  }

  #closed(): void {
    const handler = this.#handler
    this.#handler = undefined
    const error = this.#error
    const why = this.#why ?? (error ? textOf(error) : 'the connection was cut')
    handler?.closed(why, undefined, this.#why === undefined ? (error && faultOf(error)) || 'reset' : undefined)
  }

  #read(chunk: Buffer): void {
    this.#chunks.push(chunk)
    this.#buffered += chunk.length
    while (this.#handler && this.#buffered >= HEADER_BYTES) {
      if (this.#chunks[0]!.length < HEADER_BYTES) this.#join()
      const header = this.#chunks[0]!.readUInt32LE(0)
      const isClosing = header >= CLOSING
      const length = isClosing ? header - CLOSING : header
      if (length > (isClosing ? MAX_REASON_BYTES : this.#maxFrameBytes)) {
        this.#why = `FRAME_TOO_LARGE: a frame of ${length} bytes`
        this.#socket.destroy()
        return
      }
      const end = HEADER_BYTES + length
      if (this.#buffered < end) return
      if (this.#chunks[0]!.length < end) this.#join()
      const [first] = this.#chunks
      const frame = first!.subarray(HEADER_BYTES, end)
      this.#chunks[0] = first!.subarray(end)
      this.#buffered -= end
      if (!isClosing) this.#handler.received(frame)
      else {
        this.#why = frame.toString()
        this.#socket.end()
        return
      }
    }
  }

  #join(): void {
    this.#chunks = [Buffer.concat(this.#chunks)]
  }

  send(frame: Uint8Array): void {
    this.#write(frame.length, frame)
  }

  #write(header: number, body: Uint8Array): void {
    if (!this.#socket.writable) return
    // One buffer and one system call, because copying a short frame costs less than writing two buffers.
    const isShort = body.length <= MAX_COPIED_BYTES
    const start = Buffer.allocUnsafe(isShort ? HEADER_BYTES + body.length : HEADER_BYTES)
    start.writeUInt32LE(header, 0)
    if (isShort) {
      start.set(body, HEADER_BYTES)
      this.#socket.write(start)
      return
    }
    this.#socket.cork()
    this.#socket.write(start)
    this.#socket.write(body)
    this.#socket.uncork()
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength
  }

  close(why: string): void {
    const reason = Buffer.from(why).subarray(0, MAX_REASON_BYTES)
    this.#why ??= why
    this.#write(CLOSING + reason.length, reason)
    this.#socket.destroySoon()
  }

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

/** The path that the system gets: the path itself, or a short link to its directory. */
const withShortPath = <T>(path: string, use: (path: string) => T): T => {
  if (process.platform === 'win32') return use(`\\\\.\\pipe\\sojourn-${basename(path)}`)
  if (Buffer.byteLength(path) <= MAX_PATH_BYTES) return use(path)
  const place = mkdtempSync(join(tmpdir(), 'sj-'))
  const link = join(place, 'd')
  symlinkSync(dirname(path), link)
  try {
    // The system resolves the path during the call.
    return use(join(link, basename(path)))
  } finally {
    rmSync(place, { recursive: true, force: true })
  }
}

export interface LocalListener {
  /** Accepts no more connections, and keeps the open ones. */
  stop(): void
  /** Closes all connections, and resolves when they have ended. */
  close(): Promise<void>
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
  const sockets = new Set<Socket>()
  const server = createServer((socket) => {
    sockets.add(socket)
    socket.once('close', () => sockets.delete(socket))
    const connection = new LocalConnection(socket, maxFrameBytes)
    connection.attach(accept(connection))
  })
  await new Promise<void>((resolve, reject) => {
    server.once('error', (cause) =>
      reject(
        new SojournError('STORE_FAILED', `${path}: cannot listen for other processes (${cause.message})`, { cause }),
      ),
    )
    // Otherwise, workers of node:cluster would ask their primary to listen.
    withShortPath(path, (short) => server.listen({ path: short, exclusive: true }, resolve))
  })
  server.unref()
  const closed = new Promise<void>((resolve) => server.once('close', resolve))
  const stop = () => {
    if (server.listening) server.close()
  }
  return {
    stop,
    async close() {
      stop()
      for (const socket of sockets) socket.destroy()
      await closed
    },
  }
}

/**
 * Connects to another process of this machine. Errors are passed to `handler.closed`.
 * @example const connection = dialLocally('./data/processes/1.sock', handler, maxFrameBytes)
 */
export const dialLocally = (path: string, handler: ConnectionHandler, maxFrameBytes: number): SocketConnection => {
  const connection = new LocalConnection(
    withShortPath(path, (short) => connect(short)),
    maxFrameBytes,
  )
  connection.attach(handler)
  return connection
}

const NOBODY_LISTENS = ['ECONNREFUSED', 'ENOENT', 'ENOTSOCK']

/**
 * False if it is certain that no process listens at this path. A paused process with a full backlog still does, and a
 * shortage of file descriptors proves nothing.
 * @example if (!(await isListening('./data/processes/1.sock'))) removeProcess()
 */
export const isListening = (path: string): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = withShortPath(path, (short) => connect(short))
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', ({ code = '' }: NodeJS.ErrnoException) => resolve(!NOBODY_LISTENS.includes(code)))
  })
