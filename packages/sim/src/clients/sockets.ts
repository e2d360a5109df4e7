/**
 * Adapts the simulated network to the WebSocket interface that a server's client listener expects, so that the real
 * listener runs in virtual time. A hook around each send lets a fault crash the server at an answer.
 */
import type { Clock, Connection, ConnectionHandler, Transport } from '@sojourn/core/internal'
import type { ListenForSockets } from '@sojourn/gateway'
import type { SocketConnection, SocketHandler } from '@sojourn/net'

/** Observes the frames that a server sends, so that a fault can kill it at one of them. */
export interface SendHook {
  /** Called twice for each frame to a client: before it is sent, with `isSent` false, and afterwards. */
  readonly onSend: (isSent: boolean) => void
}

/** The parts of a simulated process that a listener needs. */
export interface ListeningProcess {
  readonly clock: Clock
  readonly ports: { readonly transport: Transport }
}

/** Simulated listeners never count unauthenticated connections. */
const NO_UNAUTHENTICATED = { connections: 0, evicted: 0 }

/** Returns the function with which a server in this process listens for connections. */
export const simulatedSockets =
  (process: ListeningProcess, { onSend }: SendHook): ListenForSockets =>
  async ({ host, port, maxFrameBytes, unauthenticated }, accept) => {
    const sockets = new Set<SocketConnection>()
    const onAccept = (connection: Connection): ConnectionHandler => {
      const socket = new SimulatedSocket(process, connection, onSend)
      sockets.add(socket)
      return socket.attach(accept(socket), () => sockets.delete(socket))
    }
    const { max: maxHandshakes, maxPerAddress: maxHandshakesPerAddress } = unauthenticated
    const options = { maxFrameBytes, connectTimeoutMs: 5_000, maxHandshakes, maxHandshakesPerAddress }
    let isStopped = false
    const listener = await process.ports.transport.listen(
      { host, port },
      (connection) => {
        if (!isStopped) return onAccept(connection)
        connection.close('LINK_CLOSED: the server is stopping')
        return { opened() {}, received() {}, drained() {}, closed() {} }
      },
      options,
    )
    return {
      address: { host, port },
      unauthenticated: NO_UNAUTHENTICATED,
      stop() {
        isStopped = true
        void listener.close()
      },
      async close() {
        isStopped = true
        for (const socket of sockets) socket.destroy()
        await listener.close()
      },
    }
  }

class SimulatedSocket implements SocketConnection {
  readonly #process: ListeningProcess
  readonly #connection: Connection
  readonly #onSend: SendHook['onSend']
  #handler: SocketHandler | undefined
  /** Frames that arrived during a pause; undefined otherwise. */
  #pausedFrames: Uint8Array[] | undefined

  constructor(process: ListeningProcess, connection: Connection, onSend: SendHook['onSend']) {
    this.#process = process
    this.#connection = connection
    this.#onSend = onSend
  }

  send(frame: Uint8Array): void {
    this.#onSend(false)
    this.#connection.send(frame)
    this.#onSend(true)
  }

  get url(): string | undefined {
    return this.#connection.url
  }

  get bufferedBytes(): number {
    return this.#connection.bufferedBytes
  }

  pause(): void {
    this.#pausedFrames ??= []
  }

  resume(): void {
    const frames = this.#pausedFrames ?? []
    this.#pausedFrames = undefined
    // Each frame is delivered in its own tick, as by a real socket.
    for (const frame of frames) this.#process.clock.soon(() => this.#receive(frame))
  }

  #receive(frame: Uint8Array): void {
    if (this.#pausedFrames) this.#pausedFrames.push(frame)
    else this.#handler?.received(frame)
  }

  close(reason: string): void {
    this.#connection.close(reason)
  }

  authenticated(): void {}

  destroy(): void {
    this.#connection.close('')
  }

  /** Returns the network's handler for this socket, which forwards events to the server's `handler`. */
  attach(handler: SocketHandler, onClose: () => void): ConnectionHandler {
    this.#handler = handler
    return {
      opened() {},
      received: (frame) => this.#receive(frame),
      drained: () => handler.drained(),
      closed: (reason, code) => {
        this.#handler = undefined
        onClose()
        handler.closed(reason, code)
      },
    }
  }
}
