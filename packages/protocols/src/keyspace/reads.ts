/** The last read of each unpooled key on each connection. Only for these is it known which read a write is based on. */
import type { Clock, Data } from '@sojourn/core/internal'
import type { KeyspaceSettings } from '../options.js'

export interface KeyRead {
  /** The session that was read. */
  readonly handle: string
  /** The base of a merge. The next write uses it up. */
  fields: Data | undefined
  /** Monotonic. */
  readonly at: number
  readonly bytes: number
  readonly id: string
  readonly reader: Reader
}

/** The reads of a connection, by the id of the key. */
export type Reader = Map<string, KeyRead>

/** Estimates of memory. Fields take a multiple of their text. */
const READ_BYTES = 384
const FIELDS_FACTOR = 4
/** Evicting in bulk keeps the cost per read constant. */
const KEPT_SHARE = 0.9

export class KeyReads {
  readonly #settings: KeyspaceSettings
  readonly #clock: Clock
  /** The oldest first. */
  readonly #all = new Set<KeyRead>()
  #bytes = 0
  #evicted = 0

  constructor(settings: KeyspaceSettings, clock: Clock) {
    this.#settings = settings
    this.#clock = clock
  }

  get status() {
    return { readBytes: this.#bytes, evictedReads: this.#evicted }
  }

  /** Reads before this monotonic time no longer count. */
  get #since(): number {
    return this.#clock.monotonic() - this.#settings.readWindow
  }

  add(reader: Reader, id: string, seen: Pick<KeyRead, 'handle' | 'fields'> & { readonly textBytes: number }): void {
    const { handle, fields } = seen
    const bytes = READ_BYTES + id.length + (fields ? seen.textBytes * FIELDS_FACTOR : 0)
    const read = { handle, fields, at: this.#clock.monotonic(), bytes, id, reader }
    this.forget(reader.get(id))
    reader.set(id, read)
    this.#all.add(read)
    this.#bytes += bytes
    if (this.#bytes > this.#settings.maxReadBytes) this.sweep(this.#settings.maxReadBytes * KEPT_SHARE)
  }

  last(reader: Reader, id: string): KeyRead | undefined {
    const read = reader.get(id)
    return read && read.at >= this.#since ? read : undefined
  }

  /** Notes that a connection has learnt which session a key has now, if any. */
  learn(reader: Reader, id: string, handle: string | undefined): void {
    const read = reader.get(id)
    if (read?.handle !== handle) this.forget(read)
  }

  /** Forgets the reads that are too old, and further ones until the rest fits. */
  sweep(maxBytes = this.#settings.maxReadBytes): void {
    const since = this.#since
    for (const read of this.#all) {
      if (read.at >= since) {
        if (this.#bytes <= maxBytes) return
        this.#evicted++
      }
      this.forget(read)
    }
  }

  forget(read: KeyRead | undefined): void {
    if (read === undefined) return
    read.reader.delete(read.id)
    this.#all.delete(read)
    this.#bytes -= read.bytes
  }
}
