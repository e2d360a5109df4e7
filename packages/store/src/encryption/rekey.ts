/** Replaces the keys of a running store: seals everything with a new data key under the ring's active key. */
import type { Clock, SessionKey } from '@sojourn/core/internal'
import { isSojournError, SojournError, yieldToLoop } from '@sojourn/core/internal'
import type { IndexView } from '../index/index-view.js'
import {
  ERASED_KEY,
  FORMAT_KEY,
  READERS_KEY,
  recordRowKey,
  STATE_KEY,
  UNVERIFIED_KEY,
  WRITE_IDS_KEY,
} from '../records/row.js'
import type { KeysInUse } from './data-keys.js'
import type { StoreEncryption } from './encrypted-engine.js'
import { type Encryption, Ring } from './key-ring.js'

/** The number of rows sealed per turn, about a millisecond of work. */
const ROWS_A_TURN = 64

/** The part of the store that is sealed anew. */
export interface Rekeyed {
  readonly index: Pick<IndexView, 'keys' | 'size'>
  checkpoint(): Promise<void>
}

/** The state of a store's encryption. */
export interface EncryptionStatus extends KeysInUse {
  /** Records that may still be encrypted with older data keys, until a rekey. */
  readonly waiting: number
  readonly isRekeying: boolean
  /** The reason why the last rekey failed, if it did, since the store was opened. */
  readonly failure: string | undefined
}

/**
 * Runs one rekey of an open store at a time.
 * @example
 * const rekey = new Rekey(engine.seal, store, clock)
 * await rekey.run({ keys: { '2026-11': before, '2026-12': key }, active: '2026-12' })
 */
export class Rekey {
  readonly #seal: StoreEncryption
  readonly #store: Rekeyed
  readonly #clock: Clock
  #running: Promise<void> | undefined
  #done = 0
  #failure: string | undefined
  #closed = false

  constructor(seal: StoreEncryption, store: Rekeyed, clock: Clock) {
    this.#seal = seal
    this.#store = store
    this.#clock = clock
  }

  get status(): EncryptionStatus {
    const { keys } = this.#seal
    const { size } = this.#store.index
    const waiting = keys.hasOld ? Math.max(0, size - (this.#running ? this.#done : 0)) : 0
    return { ...keys.inUse, waiting, isRekeying: this.#running !== undefined, failure: this.#failure }
  }

  /**
   * Resolves when the older keys are no longer needed and the files contain nothing that they decrypt. During a running
   * rekey, waits for that one; with a new ring, starts another after it. After a failure or crash, everything remains
   * readable, and the next rekey continues.
   * @param encryption the new ring; default: the current one
   * @throws ENCRYPTION_KEY, STORE_FAILED, STORE_CORRUPT, REPLICA_CLOSED
   */
  run(encryption?: Encryption): Promise<void> {
    return this.#begin(encryption && new Ring(encryption))
  }

  #begin(ring: Ring | undefined): Promise<void> {
    if (this.#running && ring) return this.#running.catch(() => {}).then(() => this.#begin(ring))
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
    const { keys, rows } = this.#seal
    this.#failure = undefined
    this.#done = 0
    this.#checkOpen()
    await keys.renew(ring)
    const { current } = keys
    this.#checkOpen()
    await this.#store.checkpoint()
    // All other kinds of rows: the checkpoint has dropped the copy of the index.
    await rows.reencrypt([STATE_KEY, FORMAT_KEY, ERASED_KEY, READERS_KEY, UNVERIFIED_KEY, WRITE_IDS_KEY])
    for (const some of this.#store.index.keys())
      for (let start = 0; start < some.length; start += ROWS_A_TURN)
        await this.#rows(some.slice(start, start + ROWS_A_TURN))
    await keys.forgetBefore(current)
    // Otherwise, somebody with the old ring key could decrypt replaced rows as long as they are in the files.
    this.#checkOpen()
    await rows.compact()
  }

  /** Records that are added or changed meanwhile use the new key already. */
  async #rows(some: readonly SessionKey[]): Promise<void> {
    this.#checkOpen()
    await this.#seal.rows.reencrypt(some.map(recordRowKey))
    this.#done += some.length
    await yieldToLoop(this.#clock)
  }

  #checkOpen(): void {
    if (this.#closed) throw new SojournError('REPLICA_CLOSED', 'the replica was closed')
  }

  /** Stops a running rekey. */
  async close(): Promise<void> {
    this.#closed = true
    await this.#running?.catch(() => {})
  }
}
