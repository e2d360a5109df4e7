import type { Socket } from 'node:net'
import type { Bottleneck, Flow } from './bottleneck.js'

/** The possible faults of a direction. */
export type LaneFault =
  /** Delays bytes by this time in milliseconds, plus a random part of at most `jitter` times as much. */
  | { readonly kind: 'delay'; readonly ms: number; readonly jitter?: number }
  /** Limits the bytes per millisecond of each connection. */
  | { readonly kind: 'slow'; readonly bytesPerMs: number }
  /** Makes all connections share a bandwidth. Bytes pass it first, and are delayed afterwards. */
  | { readonly kind: 'thin'; readonly bottleneck: Bottleneck }
  /** Stops reading, so that the sender's socket fills. */
  | { readonly kind: 'stall' }
  /** Discards everything, as if the other side were gone. A connection that has lost bytes is destroyed afterwards. */
  | { readonly kind: 'swallow' }

/** The number of buffered bytes after which a lane stops reading. */
const MAX_HELD_BYTES = 1024 * 1024
/** The same for bytes that wait for a bottleneck, like the queue of a router. */
const MAX_WAITING_BYTES = 32 * 1024
/** The default for the random part of a delay, as a share of it. */
const JITTER = 0.3

/** The transported items: bytes, the end of the stream, or the closing of the socket. */
type Cargo = Buffer | 'end' | 'close'

interface Held {
  dueAt: number
  readonly cargo: Cargo
}

export class Lane implements Flow {
  readonly #from: Socket
  readonly #to: Socket
  readonly #faults: () => Iterable<LaneFault>
  readonly #carried: (bytes: number) => void
  /** Cargo that has yet to pass the bottleneck. */
  readonly #waiting: Cargo[] = []
  #waitingBytes = 0
  /** Cargo that has passed it, and is delayed. */
  readonly #held: Held[] = []
  #heldBytes = 0
  #lastDueAt = 0
  #timer: NodeJS.Timeout | undefined
  #hasLost = false
  #isAbandoned = false

  constructor(from: Socket, to: Socket, faults: () => Iterable<LaneFault>, carried: (bytes: number) => void) {
    this.#from = from
    this.#to = to
    this.#faults = faults
    this.#carried = carried
    from.setNoDelay(true)
    from.on('data', (chunk: Buffer) => this.#take(chunk))
    from.on('end', () => this.#take('end'))
    from.on('error', () => {})
    from.on('close', () => this.#take('close'))
    to.on('drain', () => this.#flow())
    this.#flow()
  }

  #has(kind: LaneFault['kind']): boolean {
    for (const fault of this.#faults()) if (fault.kind === kind) return true
    return false
  }

  /** Undefined while the bandwidth is unlimited. */
  get #bottleneck(): Bottleneck | undefined {
    for (const fault of this.#faults())
      if (fault.kind === 'thin' && Number.isFinite(fault.bottleneck.bytesPerMs)) return fault.bottleneck
    return undefined
  }

  get #swallows(): boolean {
    return this.#isAbandoned || this.#has('swallow')
  }

  /** From now on, delivers nothing, not even the end of the stream. The other side must find out by itself. */
  abandon(): void {
    this.#isAbandoned = true
    this.#flow()
  }

  /** Called when the faults of the lane have changed. */
  changed(): void {
    if (this.#hasLost && !this.#swallows) {
      this.#from.destroy()
      this.#to.destroy()
    }
    if (!this.#bottleneck) this.release(this.#waitingBytes)
    // Delivers delayed bytes at once when no delay is left; otherwise, they would arrive for minutes after the healing.
    if (!this.#has('slow') && !this.#has('delay')) {
      this.#lastDueAt = 0
      for (const held of this.#held) held.dueAt = 0
    }
    this.#pump()
  }

  #take(cargo: Cargo): void {
    if (this.#swallows) {
      this.#hasLost = true
      return
    }
    this.#waiting.push(cargo)
    this.#waitingBytes += bytesOf(cargo)
    const bottleneck = this.#bottleneck
    if (bottleneck) {
      bottleneck.serve(this)
      this.#flow()
    } else this.release(this.#waitingBytes)
  }

  get waitingBytes(): number {
    return this.#waitingBytes
  }

  release(bytes: number): void {
    // The bytes of a connection that is gone must not take bandwidth from its successor.
    if (this.#to.destroyed && this.#bottleneck) {
      this.#waiting.length = 0
      this.#waitingBytes = 0
    }
    for (let left = bytes; this.#waiting.length > 0;) {
      let cargo = this.#waiting[0]!
      if (typeof cargo === 'string' || cargo.length <= left) this.#waiting.shift()
      else if (left === 0) break
      else {
        this.#waiting[0] = cargo.subarray(left)
        cargo = cargo.subarray(0, left)
      }
      left -= bytesOf(cargo)
      this.#waitingBytes -= bytesOf(cargo)
      this.#send(cargo)
    }
    this.#flow()
  }

  #send(cargo: Cargo): void {
    const bytes = bytesOf(cargo)
    this.#carried(bytes)
    const dueAt = this.#dueAt(bytes)
    if (dueAt === undefined && this.#held.length === 0) {
      this.#give(cargo)
      return
    }
    this.#lastDueAt = Math.max(this.#lastDueAt, dueAt ?? 0)
    this.#held.push({ dueAt: this.#lastDueAt, cargo })
    this.#heldBytes += bytes
    this.#pump()
  }

  /** The delivery time of bytes that arrive now; undefined for at once. */
  #dueAt(bytes: number): number | undefined {
    const now = performance.now()
    let dueAt: number | undefined
    for (const fault of this.#faults())
      if (fault.kind === 'delay')
        dueAt = Math.max(dueAt ?? 0, now + fault.ms * (1 + (fault.jitter ?? JITTER) * Math.random()))
      else if (fault.kind === 'slow')
        dueAt = Math.max(dueAt ?? 0, Math.max(now, this.#lastDueAt) + bytes / fault.bytesPerMs)
    return dueAt
  }

  #pump(): void {
    clearTimeout(this.#timer)
    while (this.#held.length > 0 && !this.#has('stall')) {
      const { dueAt, cargo } = this.#held[0]!
      const wait = dueAt - performance.now()
      if (wait > 0) {
        this.#timer = setTimeout(() => this.#pump(), wait)
        break
      }
      this.#held.shift()
      this.#heldBytes -= bytesOf(cargo)
      this.#give(cargo)
    }
    this.#flow()
  }

  #give(cargo: Cargo): void {
    if (this.#swallows) this.#hasLost = true
    else if (cargo === 'end') this.#to.end()
    else if (cargo === 'close') this.#to.destroySoon()
    else if (!this.#to.write(cargo)) this.#from.pause()
  }

  #flow(): void {
    const isFull = this.#heldBytes > MAX_HELD_BYTES || this.#waitingBytes > MAX_WAITING_BYTES
    const isBlocked = this.#has('stall') || isFull || this.#to.writableNeedDrain
    if (isBlocked && !this.#swallows) this.#from.pause()
    else this.#from.resume()
  }
}

const bytesOf = (cargo: Cargo): number => (typeof cargo === 'string' ? 0 : cargo.length)
