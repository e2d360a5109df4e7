/**
 * Remembers each connection's last read of a key, so that a later write can be merged against it, or dropped if the key
 * was deleted in between. This works only for "unpooled" keys, whose apps save on the connection that did the read.
 */
import type { Clock, Data } from '@sojourn/core/internal'
import type { KeyspaceSettings } from '../options.js'

export interface KeyRead {
  /** The public name of the session that was read. */
  readonly handle: string
  /** The fields as they were read, which are the base of a merge. The next write clears them. */
  fields: Data | undefined
  readonly readAt: number
  readonly bytes: number
  readonly id: string
  /** The map that contains this read. */
  readonly reader: ConnectionReads
}

/** The reads of one connection, by key id. */
export type ConnectionReads = Map<string, KeyRead>

/** Memory estimates: a fixed overhead for each read, and a multiple of the text size for its parsed fields. */
const READ_OVERHEAD_BYTES = 384
const FIELDS_FACTOR = 4
/** Eviction shrinks the reads to this share of the limit. Doing it in bulk keeps the cost per read constant. */
const EVICTION_TARGET_RATIO = 0.9

export class KeyReads {
  readonly #settings: KeyspaceSettings
  readonly #clock: Clock
  /** The reads of all connections, oldest first. */
  readonly #allReads = new Set<KeyRead>()
  #bytes = 0
  #evictedCount = 0

  constructor(settings: KeyspaceSettings, clock: Clock) {
    this.#settings = settings
    this.#clock = clock
  }

  get status() {
    return { readBytes: this.#bytes, evictedReads: this.#evictedCount }
  }

  /** Reads before this monotonic time have expired. */
  get #expiryCutoff(): number {
    return this.#clock.monotonic() - this.#settings.readWindow
  }

  add(
    reader: ConnectionReads,
    id: string,
    result: Pick<KeyRead, 'handle' | 'fields'> & { readonly textBytes: number },
  ): void {
    const { handle, fields } = result
    const bytes = READ_OVERHEAD_BYTES + id.length + (fields ? result.textBytes * FIELDS_FACTOR : 0)
    const read = { handle, fields, readAt: this.#clock.monotonic(), bytes, id, reader }
    this.forget(reader.get(id))
    reader.set(id, read)
    this.#allReads.add(read)
    this.#bytes += bytes
    if (this.#bytes > this.#settings.maxReadBytes) this.sweep(this.#settings.maxReadBytes * EVICTION_TARGET_RATIO)
  }

  lastRead(reader: ConnectionReads, id: string): KeyRead | undefined {
    const read = reader.get(id)
    return read && read.readAt >= this.#expiryCutoff ? read : undefined
  }

  /** Records that the connection has seen the key's current session, and forgets its read of any other session. */
  observeSession(reader: ConnectionReads, id: string, handle: string | undefined): void {
    const read = reader.get(id)
    if (read?.handle !== handle) this.forget(read)
  }

  /** Forgets expired reads, and then the oldest ones until the rest fits into `maxBytes`. */
  sweep(maxBytes = this.#settings.maxReadBytes): void {
    const cutoff = this.#expiryCutoff
    for (const read of this.#allReads) {
      if (read.readAt >= cutoff) {
        if (this.#bytes <= maxBytes) return
        this.#evictedCount++
      }
      this.forget(read)
    }
  }

  forget(read: KeyRead | undefined): void {
    if (read === undefined) return
    read.reader.delete(read.id)
    this.#allReads.delete(read)
    this.#bytes -= read.bytes
  }
}
