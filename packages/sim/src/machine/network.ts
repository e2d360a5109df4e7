/**
 * The simulated network, which implements the transport port in virtual time. A *way* is one direction between two
 * machines, written `from>to`. Each way can be blocked, and has its own `Wire`: latency, bandwidth, loss and
 * duplication.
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
  hasPower(): boolean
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
  /** The process that owns this end. */
  readonly host: Endpoint
  handler: ConnectionHandler | undefined
  /** The bytes that were sent, and have not yet left this side. */
  bufferedBytes: number
  /** The simulated time at which the last sent byte leaves this side. The wire's bandwidth determines it. */
  departedAt: number
  /** The simulated time at which the last sent frame arrives. It never decreases, which keeps frames in order. */
  arrivesAt: number
  /**
   * The frames in transit, in order. A queue is needed because rounding may swap the times of two frames that are due
   * together.
   */
  readonly inTransit: Uint8Array[]
  /** True once the owner has closed this side, or was notified of the close. */
  isClosed: boolean
  /** True once a frame was dropped after a reset. All later frames are dropped, too. */
  isCut: boolean
}

/** Both ends of a connection: first the dialer, then the acceptor. */
interface SidePair {
  readonly sides: readonly [Side, Side]
  state: 'dialing' | 'open' | 'gone'
  hasLostFrame: boolean
}

/** A dialed connection, with the process at its other end once there is one. */
export interface DialedConnection extends Connection {
  readonly remote: Endpoint | undefined
}

/** Observes all frames, for the trace and for checkers. */
export type FrameObserver = (from: string, to: string, frame: Uint8Array) => void

/**
 * Machines and their wires. Each connection keeps its frames in order, as TCP does, but separate connections are
 * independent. Frames in a blocked direction wait until it is unblocked, even if the connection has been closed.
 */
export class Network {
  readonly #time: WorldTime
  readonly #random: Prng
  readonly #wires = new Map<string, Wire>()
  /** For each blocked direction, the number of faults that currently block it. */
  readonly #blockCounts = new Map<string, number>()
  /** Events that wait for a direction to be unblocked, in order. */
  readonly #heldEvents = new Map<string, (() => void)[]>()
  /** The listeners, keyed by `machine:port`. */
  readonly #listeners = new Map<string, { host: Endpoint; accept: (connection: Connection) => ConnectionHandler }>()
  readonly #pairs = new Set<SidePair>()
  readonly #onFrame: FrameObserver
  readonly #isOrderly: boolean
  readonly totals: NetworkTotals = { frames: 0, bytes: 0, lost: 0, duplicated: 0, reset: 0 }

  /** @param isOrderly true if a reset connection still delivers the frames before the first lost one, as TCP does */
  constructor(time: WorldTime, random: Prng, onFrame: FrameObserver, isOrderly = false) {
    this.#isOrderly = isOrderly
    this.#time = time
    this.#random = random
    this.#onFrame = onFrame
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
    this.#blockCounts.set(way, (this.#blockCounts.get(way) ?? 0) + 1)
  }

  unblock(from: string, to: string): void {
    const way = `${from}>${to}`
    const remainingBlocks = (this.#blockCounts.get(way) ?? 0) - 1
    if (remainingBlocks > 0) this.#blockCounts.set(way, remainingBlocks)
    else this.#unblockFully(way)
  }

  /**
   * Blocks directions, given as `from>to`.
   * @param reset also resets the connections, so that they need not time out
   */
  cut(ways: readonly string[], reset: boolean): void {
    for (const way of ways) this.block(...splitWay(way))
    if (reset) for (const way of ways) this.reset(...splitWay(way))
  }

  unblockAll(): void {
    for (const way of [...this.#blockCounts.keys()]) this.#unblockFully(way)
  }

  #unblockFully(way: string): void {
    this.#blockCounts.delete(way)
    const heldEvents = this.#heldEvents.get(way) ?? []
    this.#heldEvents.delete(way)
    for (const event of heldEvents) event()
  }

  /** Resets the connections between two machines. Each frame in transit may or may not arrive. */
  reset(a: string, b: string): void {
    for (const pair of [...this.#pairs]) {
      const machines = pair.sides.map(({ host }) => host.machine)
      if (machines.includes(a) && machines.includes(b)) this.#reset(pair, 'the connection was reset')
    }
  }

  /** Resets every connection that has lost a frame. The frame is never sent again, so real TCP would have given up. */
  resetLossy(): void {
    for (const pair of [...this.#pairs]) if (pair.hasLostFrame) this.#reset(pair, 'the connection was reset')
  }

  #reset(pair: SidePair, reason: string): void {
    if (pair.state === 'gone') return
    pair.state = 'gone'
    this.#pairs.delete(pair)
    this.totals.reset++
    for (const side of pair.sides) this.#notifyClosed(side, this.#random.between(0, 30), reason)
  }

  #notifyClosed(side: Side, delayMs: number, reason: string, code?: ErrorCode): void {
    this.#time.schedule(delayMs, () =>
      side.host.deliver(() => {
        if (side.isClosed) return
        side.isClosed = true
        side.handler?.closed(reason, code)
      }),
    )
  }

  /** Closes the sockets of a dead process, if its machine still has power. */
  closeSocketsOf(host: Endpoint): void {
    for (const [address, listener] of this.#listeners) if (listener.host === host) this.#listeners.delete(address)
    for (const pair of [...this.#pairs]) {
      const sideIndex = pair.sides.findIndex((side) => side.host === host)
      if (sideIndex < 0) continue
      pair.sides[sideIndex]!.isClosed = true
      if (host.hasPower()) this.#sendFin(pair, sideIndex, 'the process is gone')
    }
  }

  transport(host: Endpoint): Transport {
    return {
      dial: (url, handler, { connectTimeoutMs }) => this.dial(host, url, handler, connectTimeoutMs),
      listen: async (listenAddress, accept) => {
        const address = `${host.machine}:${listenAddress.port}`
        this.#listeners.set(address, { host, accept })
        return {
          address: listenAddress,
          close: async () => {
            if (this.#listeners.get(address)?.host === host) this.#listeners.delete(address)
          },
        }
      },
    }
  }

  /** Delivers an event to another machine after a delay, or when the direction is unblocked. */
  #transmit(from: string, to: string, delayMs: number, arrive: () => void): void {
    const way = `${from}>${to}`
    this.#time.schedule(delayMs, () => {
      if (!this.#blockCounts.has(way)) return arrive()
      this.#heldEvents.getOrInsert(way, []).push(arrive)
    })
  }

  #drawLatencyMs(from: string, to: string): number {
    const { latencyMs, jitterMs } = this.wire(from, to)
    return latencyMs + (jitterMs > 0 ? this.#random.exponential(jitterMs) : 0)
  }

  hasListener(machine: string, port: number): boolean {
    return this.#listeners.get(`${machine}:${port}`)?.host.isAlive() ?? false
  }

  /** Delivers a message outside any connection, such as a database statement. Such messages may overtake each other. */
  sendDatagram(from: string, to: string, arrive: () => void): void {
    this.#transmit(from, to, this.#drawLatencyMs(from, to), arrive)
  }

  /**
   * Opens a connection.
   * @param url names the target machine and port
   */
  dial(local: Endpoint, url: string, handler: ConnectionHandler, connectTimeoutMs: number): DialedConnection {
    const { hostname: target, host: address, pathname, search } = new URL(url)
    const dialer: Side = createSide(local, handler)
    const connectTimer = this.#time.schedule(connectTimeoutMs, () =>
      this.#notifyClosed(dialer, 0, 'no answer', 'LINK_TIMEOUT'),
    )
    const answerDialer = (event: () => void) => {
      connectTimer.cancel()
      local.deliver(event)
    }
    let pair: SidePair | undefined
    this.#transmit(local.machine, target, this.#drawLatencyMs(local.machine, target), () => {
      // The request has reached the target machine, which refuses or accepts it. Its answer then travels back.
      const listener = this.#listeners.get(address)
      if (!listener?.host.isAlive()) {
        const refuse = () => answerDialer(() => this.#notifyClosed(dialer, 0, 'connection refused'))
        this.#transmit(target, local.machine, this.#drawLatencyMs(target, local.machine), refuse)
        return
      }
      listener.host.deliver(() => {
        const remote = createSide(listener.host, undefined)
        const newPair: SidePair = { sides: [dialer, remote], state: 'dialing', hasLostFrame: false }
        pair = newPair
        this.#pairs.add(newPair)
        newPair.state = 'open'
        const acceptedConnection = Object.assign(this.#connectionOf(newPair, 1), { url: pathname + search })
        remote.handler = listener.accept(acceptedConnection)
        this.#transmit(target, local.machine, this.#drawLatencyMs(target, local.machine), () =>
          answerDialer(() => {
            if (dialer.isClosed) this.#sendFin(newPair, 0, 'given up')
            else handler.opened()
          }),
        )
      })
    })
    const currentConnection = (): Connection | undefined => pair && this.#connectionOf(pair, 0)
    return {
      get remote() {
        return pair?.sides[1].host
      },
      send: (frame) => currentConnection()?.send(frame),
      get bufferedBytes() {
        return dialer.bufferedBytes
      },
      close: (reason) => {
        connectTimer.cancel()
        if (pair) currentConnection()!.close(reason)
        else this.#notifyClosed(dialer, 1, reason)
      },
    }
  }

  /** Returns the interface through which one end uses a connection: 0 is the dialer, and 1 the acceptor. */
  #connectionOf(pair: SidePair, sideIndex: 0 | 1): Connection {
    const local = pair.sides[sideIndex]
    return {
      send: (frame) => {
        if (!local.isClosed && local.host.isAlive()) this.#send(pair, sideIndex, new Uint8Array(frame))
      },
      get bufferedBytes() {
        return local.bufferedBytes
      },
      close: (reason) => {
        if (local.isClosed) return
        this.#sendFin(pair, sideIndex, reason)
        this.#notifyClosed(local, 1, reason)
      },
    }
  }

  #send(pair: SidePair, sideIndex: number, frame: Uint8Array): void {
    const local = pair.sides[sideIndex]!
    const remote = pair.sides[1 - sideIndex]!
    const from = local.host.machine
    const to = remote.host.machine
    const { bytesPerMs, loss, duplication } = this.wire(from, to)
    const { now } = this.#time
    local.bufferedBytes += frame.length
    local.departedAt = Math.max(local.departedAt, now) + frame.length / bytesPerMs
    local.arrivesAt = Math.max(local.arrivesAt, local.departedAt + this.#drawLatencyMs(from, to))
    this.totals.frames++
    this.totals.bytes += frame.length
    this.#onFrame(from, to, frame)
    this.#time.schedule(local.departedAt - now, () => {
      local.bufferedBytes -= frame.length
      if (local.bufferedBytes === 0) local.host.deliver(() => !local.isClosed && local.handler?.drained())
    })
    const isLost = loss > 0 && this.#random.chance(loss)
    const copyCount = isLost ? 0 : duplication > 0 && this.#random.chance(duplication) ? 2 : 1
    if (isLost) {
      this.totals.lost++
      pair.hasLostFrame = true
    }
    if (copyCount === 2) this.totals.duplicated++
    for (let copy = 0; copy < copyCount; copy++) {
      local.inTransit.push(frame)
      this.#transmit(from, to, local.arrivesAt - now, () => this.#arrive(pair, sideIndex, local.inTransit.shift()!))
    }
  }

  #arrive(pair: SidePair, sideIndex: number, frame: Uint8Array): void {
    const local = pair.sides[sideIndex]!
    const remote = pair.sides[1 - sideIndex]!
    // After a reset, each frame in transit is dropped with a probability of one half.
    if (pair.state === 'gone' && this.#random.chance(0.5)) {
      local.isCut = this.#isOrderly
      return
    }
    if (local.isCut) return
    if (!remote.host.isAlive()) {
      if (remote.host.hasPower())
        this.#notifyClosed(local, this.#drawLatencyMs(remote.host.machine, local.host.machine), 'reset by the peer')
      return
    }
    remote.host.deliver(() => {
      if (!remote.isClosed) remote.handler?.received(frame)
    })
  }

  /** Closes one side, like a TCP FIN. The other side is notified after all earlier frames have arrived. */
  #sendFin(pair: SidePair, sideIndex: number, reason: string): void {
    const local = pair.sides[sideIndex]!
    const remote = pair.sides[1 - sideIndex]!
    const from = local.host.machine
    const to = remote.host.machine
    const { now } = this.#time
    local.arrivesAt = Math.max(local.arrivesAt, local.departedAt, now) + 0.01
    this.#transmit(from, to, local.arrivesAt - now + this.wire(from, to).latencyMs, () => {
      this.#pairs.delete(pair)
      this.#notifyClosed(remote, 0, reason)
    })
  }
}

/** Splits a way, `from>to`, into its two machines. */
export const splitWay = (way: string): [string, string] => way.split('>') as [string, string]

/** Returns both directions between each machine of `some` and each machine of `others`. */
export const waysBetween = (some: readonly string[], others: readonly string[]): string[] =>
  some.flatMap((machine) =>
    others.flatMap((other) => (machine === other ? [] : [`${machine}>${other}`, `${other}>${machine}`])),
  )

const createSide = (host: Endpoint, handler: ConnectionHandler | undefined): Side => ({
  host,
  handler,
  bufferedBytes: 0,
  departedAt: 0,
  arrivesAt: 0,
  inTransit: [],
  isClosed: false,
  isCut: false,
})
