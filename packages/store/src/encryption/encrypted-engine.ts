/**
 * Encryption at rest, as a wrapper around any storage engine. Every store is opened through it, so that an encrypted
 * store is refused if no key ring is given.
 *
 * The store does not know of it: a value that cannot be decrypted is corrupt, and a peer repairs it. So no engine needs
 * code for encryption. An unencrypted store is refused, and not converted, because its data would stay in old files.
 */
import type { Random, StorageEngine, StorageOpenOptions } from '@sojourn/core/internal'
import { type CompleteStorage, completeStorage, hasRows } from '../engines/complete.js'
import { readDataKeys, type WrappedKey } from './data-key-row.js'
import { DataKeys, type KeyUseLimits } from './data-keys.js'
import { encryptedJournal } from './encrypted-journal.js'
import { EncryptedRows } from './encrypted-rows.js'
import { type Encryption, keyRefused, Ring } from './key-ring.js'

/** The encrypting parts of an open store, which `Rekey` needs to rotate its keys. */
export interface StoreEncryption {
  readonly keys: DataKeys
  readonly rows: EncryptedRows
}

export interface EncryptedEngineOptions extends KeyUseLimits {
  /** The key ring, or undefined if the store is not encrypted. */
  readonly encryption: Encryption | undefined
  /** True to keep wrapping with the ring key that the store already uses, not the active one. Default: false. */
  readonly keepsKey?: boolean
  /** The source of data keys and nonces. */
  readonly random: Random
}

/**
 * Wraps an engine: with a key ring, rows and journal are encrypted with AES-256-GCM; without one, an encrypted store is
 * refused.
 * @example
 * const engine = new EncryptedEngine(levelEngine, { encryption: { keys: { '2026-11': key }, active: '2026-11' }, random: systemRandom })
 * const store = await engine.open('./sessions')
 */
export class EncryptedEngine implements StorageEngine {
  readonly #engine: StorageEngine
  readonly #options: EncryptedEngineOptions
  #encryption: StoreEncryption | undefined

  constructor(engine: StorageEngine, options: EncryptedEngineOptions) {
    this.#engine = engine
    this.#options = options
  }

  /** The encryption of the store that was opened last, or undefined if it is not encrypted. */
  get encryption(): StoreEncryption | undefined {
    return this.#encryption
  }

  /** @throws ENCRYPTION_KEY; the errors of the engine */
  async open(location: string, region?: string, options?: StorageOpenOptions): Promise<CompleteStorage> {
    const storage = completeStorage(await this.#engine.open(location, region, options))
    this.#encryption = undefined
    try {
      const storedKeys = await readDataKeys(storage.rows)
      const { encryption } = this.#options
      if (encryption && storedKeys === undefined) await checkNewKeysAllowed(storage, options?.hasPeers)
      if (encryption) return await this.#withEncryption(storage, encryption, storedKeys)
      if (storedKeys) throw missingRingError(storedKeys)
      return storage
    } catch (error) {
      await storage.close()
      throw error
    }
  }

  async #withEncryption(
    storage: CompleteStorage,
    encryption: Encryption,
    storedKeys: readonly WrappedKey[] | undefined,
  ): Promise<CompleteStorage> {
    const ring = new Ring(encryption, this.#options.keepsKey ? storedKeys?.at(-1)?.ringKeyId : undefined)
    const keys = await DataKeys.open(ring, storedKeys ?? [], { ...this.#options, rows: storage.rows })
    const rows = new EncryptedRows(storage.rows, keys)
    this.#encryption = { keys, rows }
    return {
      ...storage,
      journal: encryptedJournal(storage.journal, keys),
      rows,
      async close() {
        await rows.idle()
        await keys.idle()
        await storage.close()
      },
    }
  }
}

const missingRingError = (storedKeys: readonly WrappedKey[]): Error => {
  const ids = [...new Set(storedKeys.map(({ ringKeyId }) => JSON.stringify(ringKeyId)))].join(', ')
  return keyRefused(`the store is encrypted, and no key ring was given. Give the encryption keys ${ids}`)
}

/**
 * Checks that a store without data keys may get new ones. An unencrypted store is refused instead of converted, because
 * its old data would stay readable in the files for a time. If the keys were lost with a file, all rows count as
 * corrupt, and peers must replace them.
 * @throws ENCRYPTION_KEY
 */
const checkNewKeysAllowed = async ({ journal, rows, rowLoss }: CompleteStorage, hasPeers = false): Promise<void> => {
  if (rowLoss && hasPeers) return
  if (rowLoss)
    throw keyRefused(
      'the store has lost its data keys with a damaged file. Start the region with its peers, or restore a backup',
    )
  if (journal.head > 0 || (await hasRows(rows)))
    throw keyRefused(
      'the store is not encrypted, but encryption keys were given. Take a backup without them, move the directory away, ' +
        'and run `sojourn restore` with them. Or give an empty directory, and the peers fill it',
    )
}
