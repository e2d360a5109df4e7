/**
 * Sends whole records to a peer: those that it has requested, and those in which anti-entropy has found a difference.
 *
 * A request can name thousands of records. Reading them all at once would fill the memory, and sending them would block
 * the link. So only their keys are queued, and each frame is read from the store when the bulk lane has room for it.
 */
import type { SessionKey } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import { encodeMessage } from '@sojourn/wire'
import type { ReplicaContext } from '../../context.js'
import type { Lanes } from './lanes.js'

/** The approximate size of a key in a message. */
export const KEY_WIRE_BYTES = 20

interface SupplyListener {
  /** Called after each frame. It must call {@link RecordSupply.pump}. */
  readonly onProgress: () => void
  /** Called if the store cannot be read. The link must be closed. */
  readonly onError: (error: unknown) => void
}

export class RecordSupply {
  readonly #context: ReplicaContext
  readonly #lanes: Lanes
  readonly #listener: SupplyListener
  /**
   * The queued keys, oldest first. The value is true if the peer has asked, and so must be told if there is no record.
   */
  readonly #waiting = new Map<SessionKey, boolean>()
  #isReading = false

  constructor(context: ReplicaContext, lanes: Lanes, listener: SupplyListener) {
    this.#context = context
    this.#lanes = lanes
    this.#listener = listener
  }

  /** True until all waiting records were sent. */
  get isBusy(): boolean {
    return this.#isReading || this.#waiting.size > 0
  }

  /**
   * Queues records.
   * @param isRequested true if the peer waits for an answer about each
   * @throws LINK_OVERLOADED
   */
  add(keys: readonly SessionKey[], isRequested: boolean): void {
    const limit = Math.floor(this.#context.settings.limits.maxFrameBytes / KEY_WIRE_BYTES)
    if (this.#waiting.size >= limit)
      throw new SojournError('LINK_OVERLOADED', `${limit} records wait for a peer that does not read`, { limit })
    for (const key of keys) this.#waiting.set(key, isRequested || this.#waiting.get(key) === true)
    this.pump()
  }

  /** Sends the next frame if the link has room. */
  pump(): void {
    if (this.#isReading || this.#waiting.size === 0 || !this.#lanes.isIdle('bulk')) return
    this.#isReading = true
    this.#sendFrame().then(() => {
      this.#isReading = false
      this.#context.clock.soon(this.#listener.onProgress)
    }, this.#listener.onError)
  }

  /** Reads records until a frame is full, and sends it. */
  async #sendFrame(): Promise<void> {
    const { store } = this.#context
    const { frameBytes } = this.#lanes
    const keys: SessionKey[] = []
    for (const key of this.#waiting.keys()) if (keys.push(key) * KEY_WIRE_BYTES >= frameBytes) break
    const records: { key: SessionKey; record: Uint8Array }[] = []
    const absent: SessionKey[] = []
    let bytes = 0
    for (const [index, key] of keys.entries()) {
      if (bytes >= frameBytes) break
      const isRequested = this.#waiting.get(key)
      this.#waiting.delete(key)
      await store.loadAhead(keys, index)
      const stored = await store.journaled(key)
      if (stored.state === 'held') records.push({ key, record: stored.encoded })
      else if (isRequested) absent.push(key)
      bytes += KEY_WIRE_BYTES + (stored.state === 'held' ? stored.encoded.length : 0)
    }
    if (records.length + absent.length > 0)
      this.#lanes.send('bulk', encodeMessage({ type: 'records', records, absent }))
  }

  close(): void {
    this.#waiting.clear()
  }
}
