/**
 * The simulated network, which implements the transport port in virtual time. A wire is one direction between two
 * machines, written `from>to`. Each wire has its own latency, bandwidth, loss and duplication, and can be blocked.
 */
import type { Connection, ConnectionHandler, ErrorCode, Transport } from '@sojourn/core/internal'
import type { Prng } from './prng.js'
import type { WorldTime } from './time.js'

/** The properties of one direction between two machines. */
export interface Wire {
  /** Shortest delay, milliseconds. */
  readonly latencyMs: number
  /** Average additional delay, milliseconds. */
  readonly jitterMs: number
  /** Bandwidth, bytes per millisecond. */
  readonly bytesPerMs: number
  /** Probability that a frame is lost. */
  readonly loss: number
  /** Probability that a frame is duplicated. */
  readonly duplication: number
}

/** The process at one end of a connection. */
export interface Endpoint {
  readonly machine: string
  /** Frames for a dead process cause a reset, unless its machine has no power. */
  isAlive(): boolean
  /** A machine without power does not answer. */
  isOn(): boolean
  /** Runs an event in the process: later if it is paused, never if it is dead. */
  deliver(run: () => void): void
}

export interface NetworkTotals {
  frames: number
  bytes: number
  lost: number
  duplicated: number
  reset: number
}

/** One end of a connection. */
interface Side {
  readonly host: Endpoint
  handler: ConnectionHandler | undefined
  buffered: number
  /** When the last sent byte leaves this side. `arrivesAt` is when the last sent frame reaches the other. */
  departedAt: number
  arrivesAt: number
  /**
   * The frames in transit, in order. A queue is needed because rounding may swap the times of two frames that are due
   * together.
   */
  readonly inTransit: Uint8Array[]
  /** True once the owner has closed this side, or was notified of the close. */
  closed: boolean
  /** True once a frame was dropped after a reset. All later frames are dropped, too. */
  isCut: boolean
}

interface Pair {
  readonly sides: readonly [Side, Side]
  state: 'dialing' | 'open' | 'gone'
  lossy: boolean
}

/** A dialed connection, with the process at its other end once there is one. */
export interface Dialed extends Connection {
  readonly far: Endpoint | undefined
}

/** Observes all frames, for the trace and for checkers. */
export type Tap = (from: string, to: string, frame: Uint8Array) => void

/**
 * Machines and their wires. Each connection keeps its frames in order, as TCP does, but separate connections are
 * independent. Frames in a blocked direction wait until it is unblocked, even if the connection has been closed.
 */
export class Network {
  readonly #time: WorldTime
  readonly #random: Prng
  readonly #wires = new Map<string, Wire>()
  readonly #blocked = new Map<string, number>()
  /** Events that wait for a direction to be unblocked, in order. */
  readonly #held = new Map<string, (() => void)[]>()
  /** The listeners, keyed by `machine:port`. */
  readonly #listeners = new Map<string, { host: Endpoint; accept: (connection: Connection) => ConnectionHandler }>()
  readonly #pairs = new Set<Pair>()
  readonly #tap: Tap
  readonly #isOrderly: boolean
  readonly totals: NetworkTotals = { frames: 0, bytes: 0, lost: 0, duplicated: 0, reset: 0 }

  /** @param isOrderly true if a reset connection still delivers the frames before the first lost one, as TCP does */
  constructor(time: WorldTime, random: Prng, tap: Tap, isOrderly = false) {
    this.#isOrderly = isOrderly
    this.#time = time
    this.#random = random
    this.#tap = tap
  }

  setWire(from: string, to: string, wire: Wire): void {
    this.#wires.set(`${from}>${to}`, wire)
  }

  wire(from: string, to: string): Wire {
    return this.#wires.get(`${from}>${to}`)!
  }

  /** Blocks one direction. Each call needs its own {@link unblock}. */
  block(from: string, to: string): void {
    const way = `${from}>${to}`
    this.#blocked.set(way, (this.#blocked.get(way) ?? 0) + 1)
  }

  unblock(from: string, to: string): void {
    const way = `${from}>${to}`
    const left = (this.#blocked.get(way) ?? 0) - 1
    if (left > 0) this.#blocked.set(way, left)
    else this.#release(way)
  }

  /**
   * Blocks directions, given as `from>to`.
   * @param reset also resets the connections, so that they need not time out
   */
  cut(ways: readonly string[], reset: boolean): void {
    for (const way of ways) this.block(...endsOf(way))
    if (reset) for (const way of ways) this.reset(...endsOf(way))
  }

  unblockAll(): void {
    for (const way of [...this.#blocked.keys()]) this.#release(way)
  }

  #release(way: string): void {
    this.#blocked.delete(way)
    const held = this.#held.get(way) ?? []
    this.#held.delete(way)
    for (const run of held) run()
  }

  /** Resets the connections between two machines. Each frame in transit may or may not arrive. */
  reset(a: string, b: string): void {
    for (const pair of [...this.#pairs]) {
      const names = pair.sides.map(({ host }) => host.machine)
      if (names.includes(a) && names.includes(b)) this.#reset(pair, 'the connection was reset')
    }
  }

  /** Resets connections that have lost a frame, because TCP would not wait for its retransmission that long. */
  resetLossy(): void {
    for (const pair of [...this.#pairs]) if (pair.lossy) this.#reset(pair, 'the connection was reset')
  }

  #reset(pair: Pair, reason: string): void {
    if (pair.state === 'gone') return
    pair.state = 'gone'
    this.#pairs.delete(pair)
    this.totals.reset++
    for (const side of pair.sides) this.#notifyClosed(side, this.#random.between(0, 30), reason)
  }

  #notifyClosed(side: Side, delayMs: number, reason: string, code?: ErrorCode): void {
    this.#time.schedule(delayMs, () =>
      side.host.deliver(() => {
        if (side.closed) return
        side.closed = true
        side.handler?.closed(reason, code)
      }),
    )
  }

  /** Closes the sockets of a dead process, if its machine still has power. */
  died(host: Endpoint): void {
    for (const [name, listener] of this.#listeners) if (listener.host === host) this.#listeners.delete(name)
    for (const pair of [...this.#pairs]) {
      const sideIndex = pair.sides.findIndex((side) => side.host === host)
      if (sideIndex < 0) continue
      pair.sides[sideIndex]!.closed = true
      if (host.isOn()) this.#fin(pair, sideIndex, 'the process is gone')
    }
  }

  transport(host: Endpoint): Transport {
    return {
      dial: (url, handler, { connectTimeoutMs }) => this.dial(host, url, handler, connectTimeoutMs),
      listen: async (at, accept) => {
        const address = `${host.machine}:${at.port}`
        this.#listeners.set(address, { host, accept })
        return {
          address: at,
          close: async () => {
            if (this.#listeners.get(address)?.host === host) this.#listeners.delete(address)
          },
        }
      },
    }
  }

  /** Delivers an event to another machine after a delay, or when the direction is unblocked. */
  #travel(from: string, to: string, delayMs: number, arrive: () => void): void {
    const way = `${from}>${to}`
    this.#time.schedule(delayMs, () => {
      if (!this.#blocked.has(way)) return arrive()
      const held = this.#held.get(way) ?? []
      held.push(arrive)
      this.#held.set(way, held)
    })
  }

  #latency(from: string, to: string): number {
    const { latencyMs, jitterMs } = this.wire(from, to)
    return latencyMs + (jitterMs > 0 ? this.#random.exponential(jitterMs) : 0)
  }

  hasListener(machine: string, port: number): boolean {
    return this.#listeners.get(`${machine}:${port}`)?.host.isAlive() ?? false
  }

  /** Delivers a message outside any connection, such as a database statement. Such messages may overtake each other. */
  carry(from: string, to: string, arrive: () => void): void {
    this.#travel(from, to, this.#latency(from, to), arrive)
  }

  /**
   * Opens a connection.
   * @param url names the target machine and port
   */
  dial(near: Endpoint, url: string, handler: ConnectionHandler, connectTimeoutMs: number): Dialed {
    const { hostname: target, host: address, pathname, search } = new URL(url)
    const dialer: Side = newSide(near, handler)
    const connectTimer = this.#time.schedule(connectTimeoutMs, () =>
      this.#notifyClosed(dialer, 0, 'no answer', 'LINK_TIMEOUT'),
    )
    const answer = (run: () => void) => {
      connectTimer.cancel()
      near.deliver(run)
    }
    let pair: Pair | undefined
    this.#travel(near.machine, target, this.#latency(near.machine, target), () => {
      const listener = this.#listeners.get(address)
      if (!listener?.host.isAlive()) {
        const refuse = () => answer(() => this.#notifyClosed(dialer, 0, 'connection refused'))
        this.#travel(target, near.machine, this.#latency(target, near.machine), refuse)
        return
      }
      listener.host.deliver(() => {
        const far = newSide(listener.host, undefined)
        const opened: Pair = { sides: [dialer, far], state: 'dialing', lossy: false }
        pair = opened
        this.#pairs.add(opened)
        opened.state = 'open'
        const accepted = Object.assign(this.#connection(opened, 1), { url: pathname + search })
        far.handler = listener.accept(accepted)
        this.#travel(target, near.machine, this.#latency(target, near.machine), () =>
          answer(() => {
            if (dialer.closed) this.#fin(opened, 0, 'given up')
            else handler.opened()
          }),
        )
      })
    })
    const connection = (): Connection | undefined => pair && this.#connection(pair, 0)
    return {
      get far() {
        return pair?.sides[1].host
      },
      send: (frame) => connection()?.send(frame),
      get bufferedBytes() {
        return dialer.buffered
      },
      close: (reason) => {
        connectTimer.cancel()
        if (pair) connection()!.close(reason)
        else this.#notifyClosed(dialer, 1, reason)
      },
    }
  }

  #connection(pair: Pair, sideIndex: 0 | 1): Connection {
    const near = pair.sides[sideIndex]
    return {
      send: (frame) => {
        if (!near.closed && near.host.isAlive()) this.#send(pair, sideIndex, new Uint8Array(frame))
      },
      get bufferedBytes() {
        return near.buffered
      },
      close: (reason) => {
        if (near.closed) return
        this.#fin(pair, sideIndex, reason)
        this.#notifyClosed(near, 1, reason)
      },
    }
  }

  #send(pair: Pair, sideIndex: number, frame: Uint8Array): void {
    const [near, far] = [pair.sides[sideIndex]!, pair.sides[1 - sideIndex]!]
    const [from, to] = [near.host.machine, far.host.machine]
    const { bytesPerMs, loss, duplication } = this.wire(from, to)
    const { now } = this.#time
    near.buffered += frame.length
    near.departedAt = Math.max(near.departedAt, now) + frame.length / bytesPerMs
    near.arrivesAt = Math.max(near.arrivesAt, near.departedAt + this.#latency(from, to))
    this.totals.frames++
    this.totals.bytes += frame.length
    this.#tap(from, to, frame)
    this.#time.schedule(near.departedAt - now, () => {
      near.buffered -= frame.length
      if (near.buffered === 0) near.host.deliver(() => !near.closed && near.handler?.drained())
    })
    const isLost = loss > 0 && this.#random.chance(loss)
    const copies = isLost ? 0 : duplication > 0 && this.#random.chance(duplication) ? 2 : 1
    if (isLost) {
      this.totals.lost++
      pair.lossy = true
    }
    if (copies === 2) this.totals.duplicated++
    for (let copy = 0; copy < copies; copy++) {
      near.inTransit.push(frame)
      this.#travel(from, to, near.arrivesAt - now, () => this.#arrive(pair, sideIndex, near.inTransit.shift()!))
    }
  }

  #arrive(pair: Pair, sideIndex: number, frame: Uint8Array): void {
    const [near, far] = [pair.sides[sideIndex]!, pair.sides[1 - sideIndex]!]
    // After a reset, each frame in transit is dropped with a probability of one half.
    if (pair.state === 'gone' && this.#random.chance(0.5)) {
      near.isCut = this.#isOrderly
      return
    }
    if (near.isCut) return
    if (!far.host.isAlive()) {
      if (far.host.isOn())
        this.#notifyClosed(near, this.#latency(far.host.machine, near.host.machine), 'reset by the peer')
      return
    }
    far.host.deliver(() => {
      if (!far.closed) far.handler?.received(frame)
    })
  }

  /** Closes one side, like a TCP FIN. The other side is notified after all earlier frames have arrived. */
  #fin(pair: Pair, sideIndex: number, reason: string): void {
    const [near, far] = [pair.sides[sideIndex]!, pair.sides[1 - sideIndex]!]
    const [from, to] = [near.host.machine, far.host.machine]
    const { now } = this.#time
    near.arrivesAt = Math.max(near.arrivesAt, near.departedAt, now) + 0.01
    this.#travel(from, to, near.arrivesAt - now + this.wire(from, to).latencyMs, () => {
      this.#pairs.delete(pair)
      this.#notifyClosed(far, 0, reason)
    })
  }
}

/** Splits `from>to` into its two machines. */
export const endsOf = (way: string): [string, string] => way.split('>') as [string, string]

/** Returns both directions between each machine of `some` and each machine of `others`. */
export const waysBetween = (some: readonly string[], others: readonly string[]): string[] =>
  some.flatMap((one) => others.flatMap((other) => (one === other ? [] : [`${one}>${other}`, `${other}>${one}`])))

const newSide = (host: Endpoint, handler: ConnectionHandler | undefined): Side => ({
  host,
  handler,
  buffered: 0,
  departedAt: 0,
  arrivesAt: 0,
  inTransit: [],
  closed: false,
  isCut: false,
})
