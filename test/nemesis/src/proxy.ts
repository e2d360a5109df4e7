import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { Lane, type LaneFault } from './lane.js'

export interface Address {
  readonly host: string
  readonly port: number
}

/** From the dialers to the target, or back. */
export type Direction = 'there' | 'back'

/** The recorded bytes of one connection in one direction. */
export interface Recorded {
  readonly direction: Direction
  readonly bytes: Buffer
}

export interface TcpProxy {
  /** The address to dial instead of the target: `ws://127.0.0.1:<port>`. */
  readonly url: string
  /** The number of forwarded bytes, by direction. */
  readonly bytes: { readonly [direction in Direction]: number }
  /** Open connections. */
  readonly connections: number
  /** Destroys all connections, and new ones at once, until `heal`. */
  cut(): void
  heal(): void
  /** Stops reading from both sides without closing anything, until `flow`. */
  stall(): void
  flow(): void
  /** Adds a fault to one direction of existing and new connections, until the returned function is called. */
  spoil(direction: Direction, fault: LaneFault): () => void
  /** Destroys one end of every connection, without notifying the other. New connections work. */
  halfOpen(gone: 'dialer' | 'target'): void
  /** Records all bytes of new connections. The returned function gives the records so far. */
  record(): () => readonly Recorded[]
  close(): Promise<void>
}

interface Pair {
  readonly client: Socket
  readonly upstream: Socket
  readonly lanes: readonly Lane[]
}

type Target = Address | (() => Address | undefined)

const STALL: LaneFault = { kind: 'stall' }

/**
 * Opens a proxy on a free port in front of a listener. Bytes are always delivered in order.
 * @param target called for each connection, because the listener may move. Connections are refused while it returns
 * undefined
 */
export const openProxy = async (target: Target): Promise<TcpProxy> => {
  const proxy = new SpoiledProxy(target)
  await proxy.listen()
  return proxy
}

class SpoiledProxy implements TcpProxy {
  readonly bytes = { there: 0, back: 0 }
  readonly #target: Target
  readonly #server: Server
  readonly #pairs = new Set<Pair>()
  readonly #faults = { there: new Set<LaneFault>(), back: new Set<LaneFault>() }
  readonly #recordings = new Set<{ readonly direction: Direction; readonly chunks: Buffer[] }[]>()
  #isCut = false

  constructor(target: Target) {
    this.#target = target
    this.#server = createServer((client) => this.#accept(client))
  }

  listen(): Promise<void> {
    return new Promise((resolve) => this.#server.listen(0, '127.0.0.1', resolve))
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  get connections(): number {
    return this.#pairs.size
  }

  #accept(client: Socket): void {
    const at = typeof this.#target === 'function' ? this.#target() : this.#target
    if (this.#isCut || at === undefined) {
      client.on('error', () => {})
      client.destroy()
      return
    }
    const upstream = connect(at)
    const lanes = [this.#lane(client, upstream, 'there'), this.#lane(upstream, client, 'back')]
    const pair: Pair = { client, upstream, lanes }
    this.#pairs.add(pair)
    const closed = () => {
      if (client.destroyed && upstream.destroyed) this.#pairs.delete(pair)
    }
    client.on('close', closed)
    upstream.on('close', closed)
  }

  #lane(from: Socket, to: Socket, direction: Direction): Lane {
    const carried = (count: number) => {
      this.bytes[direction] += count
    }
    const chunks: Buffer[] = []
    for (const recording of this.#recordings) recording.push({ direction, chunks })
    if (this.#recordings.size > 0) from.on('data', (chunk: Buffer) => chunks.push(chunk))
    return new Lane(from, to, () => this.#faults[direction], carried)
  }

  record(): () => readonly Recorded[] {
    const recording: { readonly direction: Direction; readonly chunks: Buffer[] }[] = []
    this.#recordings.add(recording)
    return () => recording.map(({ direction, chunks }) => ({ direction, bytes: Buffer.concat(chunks) }))
  }

  cut(): void {
    this.#isCut = true
    for (const { client, upstream } of this.#pairs) for (const socket of [client, upstream]) socket.destroy()
  }

  heal(): void {
    this.#isCut = false
  }

  stall(): void {
    for (const each of Object.values(this.#faults)) each.add(STALL)
    this.#changed()
  }

  flow(): void {
    for (const each of Object.values(this.#faults)) each.delete(STALL)
    this.#changed()
  }

  spoil(direction: Direction, fault: LaneFault): () => void {
    // A new object, so that equal faults can be removed individually.
    const own = { ...fault }
    this.#faults[direction].add(own)
    this.#changed()
    return () => {
      this.#faults[direction].delete(own)
      this.#changed()
    }
  }

  #changed(): void {
    for (const { lanes } of this.#pairs) for (const lane of lanes) lane.changed()
  }

  halfOpen(gone: 'dialer' | 'target'): void {
    for (const { client, upstream, lanes } of this.#pairs) {
      for (const lane of lanes) lane.abandon()
      if (gone === 'dialer') client.destroy()
      else upstream.destroy()
    }
  }

  close(): Promise<void> {
    this.cut()
    return new Promise((resolve) => this.#server.close(() => resolve()))
  }
}
