/**
 * Rotates the keys of a running store (a *rekey*):
 * 1. Create a new *data key*, which encrypts rows and journal, and store it encrypted by the key ring's active key.
 * 2. Checkpoint, which drops the journal entries under the older data keys.
 * 3. Re-encrypt all rows. A lap of the sweep replaces the bodies of split rows (`bodies/sweeper.ts`).
 * 4. Delete the older data keys, and compact the files.
 *
 * A journal cannot be re-encrypted. So with sinks, its entries stay until step 4, which waits for their delivery.
 * Appending the entries again under the new key would change the order and positions of their events. A rekey does not
 * finish in the background, because its caller would be told that it is done while the old key still opens some data.
 */
import type { Clock, SessionKey } from '@sojourn/core/internal'
import { isSojournError, SojournError, yieldToLoop } from '@sojourn/core/internal'
import type { Sweeper } from '../bodies/sweeper.js'
import type { IndexView } from '../index/index-view.js'
import {
  BODY_LOG_KEY,
  ERASED_KEY,
  FORMAT_KEY,
  MEMO_KEYS,
  READERS_KEY,
  recordRowKey,
  STATE_KEY,
  UNVERIFIED_KEY,
  WRITE_IDS_KEY,
} from '../records/row.js'
import type { KeysInUse } from './data-keys.js'
import type { StoreEncryption } from './encrypted-engine.js'
import { type Encryption, Ring } from './key-ring.js'

/** The number of rows that are re-encrypted per tick, about a millisecond of work. */
const ROWS_PER_TICK = 64

/** The part of the store that a rekey needs. */
export interface RekeyableStore {
  readonly index: Pick<IndexView, 'keys' | 'size'>
  checkpoint(releasedThrough?: number): Promise<void>
  readonly sweeper?: Pick<Sweeper, 'lap'> | undefined
}

/** The sinks whose events wait in the store's journal. */
export interface JournalSinks {
  /** Returns the number of the journal's last entry. */
  head(): number
  /** Resolves when no sink needs the entries through this one. Rejects if a sink is stuck. */
  whenDelivered(entry: number): Promise<void>
}

export interface EncryptionStatus extends KeysInUse {
  /** The number of records that may still be encrypted with older data keys. A rekey brings it to 0. */
  readonly waiting: number
  readonly isRekeying: boolean
  /** The error message of the last rekey. Undefined if it succeeded, or if none has run since the store was opened. */
  readonly failure: string | undefined
}

/**
 * Runs one rekey of an open store at a time.
 * @example
 * const rekey = new Rekey(engine.encryption, store, clock)
 * await rekey.run({ keys: { '2026-11': before, '2026-12': key }, active: '2026-12' })
 */
export class Rekey {
  readonly #encryption: StoreEncryption
  readonly #store: RekeyableStore
  readonly #clock: Clock
  readonly #sinks: JournalSinks | undefined
  #running: Promise<void> | undefined
  #reencryptedCount = 0
  #failure: string | undefined
  #isClosed = false

  constructor(encryption: StoreEncryption, store: RekeyableStore, clock: Clock, sinks?: JournalSinks) {
    this.#sinks = sinks
    this.#encryption = encryption
    this.#store = store
    this.#clock = clock
  }

  /** @internal The input of `checkRing`. */
  get wrappedKeys(): Uint8Array {
    return this.#encryption.keys.encoded
  }

  get status(): EncryptionStatus {
    const { keys } = this.#encryption
    const { size } = this.#store.index
    const waiting = keys.hasOldKeys ? Math.max(0, size - (this.#running ? this.#reencryptedCount : 0)) : 0
    return { ...keys.inUse, waiting, isRekeying: this.#running !== undefined, failure: this.#failure }
  }

  /**
   * Resolves when the older keys are no longer needed and the files contain nothing that they decrypt. A call during a
   * rekey joins it, or, with a new ring, starts another afterwards. A failure or crash leaves all data readable.
   * @param encryption the new ring; default: the current one
   * @throws ENCRYPTION_KEY, SINK_FAILED, STORE_FAILED, STORE_CORRUPT, REPLICA_CLOSED
   */
  run(encryption?: Encryption): Promise<void> {
    return this.#start(encryption && new Ring(encryption))
  }

  #start(ring: Ring | undefined): Promise<void> {
    if (this.#running && ring) return this.#running.catch(() => {}).then(() => this.#start(ring))
    this.#running ??= this.#run(ring)
      .catch((error: unknown) => {
        this.#failure = isSojournError(error) ? error.message : 'STORE_FAILED: the rekey met an unexpected error'
        throw error
      })
      .finally(() => {
        this.#running = undefined
      })
    return this.#running
  }

  async #run(ring: Ring | undefined): Promise<void> {
    const { keys, rows } = this.#encryption
    this.#failure = undefined
    this.#reencryptedCount = 0
    this.#checkOpen()
    await keys.rotate(ring)
    const { current } = keys
    this.#checkOpen()
    await this.#store.checkpoint(this.#sinks ? 0 : undefined)
    // First the rows that are not records. The checkpoint has rewritten the saved index.
    await rows.reencrypt([STATE_KEY, FORMAT_KEY, ERASED_KEY, READERS_KEY, UNVERIFIED_KEY, WRITE_IDS_KEY])
    await rows.reencrypt([BODY_LOG_KEY, ...Object.values(MEMO_KEYS)])
    await this.#store.sweeper?.lap(() => this.#checkOpen())
    for (const sessionKeys of this.#store.index.keys())
      for (let start = 0; start < sessionKeys.length; start += ROWS_PER_TICK)
        await this.#reencryptRecords(sessionKeys.slice(start, start + ROWS_PER_TICK))
    if (this.#sinks) await this.#dropDeliveredEntries(this.#sinks)
    await keys.deleteKeysBefore(current)
    // Without compaction, the replaced rows would stay in the files, where the old ring key could decrypt them.
    this.#checkOpen()
    await rows.compact()
  }

  /**
   * Drops the journal's entries under older keys, once the sinks have them. It takes two rounds, because an engine may
   * drop only whole files: the first round ends the current file, and the second covers its last entries.
   */
  async #dropDeliveredEntries(sinks: JournalSinks): Promise<void> {
    for (let round = 0; round < 2; round++) {
      const through = sinks.head()
      await sinks.whenDelivered(through).catch(async (error: unknown) => {
        // The replaced rows must leave the files even if a sink never recovers.
        if (isSojournError(error, 'SINK_FAILED')) await this.#encryption.rows.compact()
        throw error
      })
      await this.#store.checkpoint(through)
    }
  }

  /** Re-encrypts one batch. Records that are added or changed during a rekey already use the new key. */
  async #reencryptRecords(sessionKeys: readonly SessionKey[]): Promise<void> {
    this.#checkOpen()
    await this.#encryption.rows.reencrypt(sessionKeys.map(recordRowKey))
    this.#reencryptedCount += sessionKeys.length
    await yieldToLoop(this.#clock)
  }

  #checkOpen(): void {
    if (this.#isClosed) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
  }

  /** Stops a running rekey. */
  async close(): Promise<void> {
    this.#isClosed = true
    await this.#running?.catch(() => {})
  }
}
