/**
 * Wraps an engine's storage for the store. It fills in the optional parts with defaults, so that the store can rely on all
 * of them, and leads the writes through a {@link WriteGate}.
 */
import {
  allSettled,
  type Deferred,
  deferred,
  type Journal,
  type Rows,
  type Storage,
  WorkCounter,
} from '@sojourn/core/internal'

/** Storage with all optional parts. Wrappers return this type, so that none of them can forget a part. */
export interface CompleteStorage extends Storage {
  readonly journal: Required<Journal>
  readonly rows: Omit<Rows, 'getMany'> & Required<Pick<Rows, 'compact'>>
}

const MAX_KEYS_PER_READ = 1_024

/**
 * Adds the parts that an engine has left out.
 * @example const { journal, rows } = completeStorage(await engine.open('./sessions'))
 */
export const completeStorage = (storage: Storage): CompleteStorage => {
  const { journal, rows, place, isEmptied, rowLoss } = storage
  const close = () => storage.close()
  return { journal: completeJournal(journal), rows: completeRows(rows), place, isEmptied, rowLoss, close }
}

/**
 * @internal Returns a storage in which some methods are replaced.
 * @example withOverrides(storage, { sync: async () => {} }, { write: (writes) => storage.rows.write(writes, false) })
 */
export const withOverrides = (
  storage: CompleteStorage,
  journal: Partial<Pick<Journal, 'append' | 'sync' | 'drop'>>,
  rows: Partial<Rows>,
): CompleteStorage => ({
  ...storage,
  journal: forwardJournal(storage.journal, journal),
  rows: forwardRows(storage.rows, rows),
})

/** Returns a journal that forwards all calls, except those in `overrides`. */
export const forwardJournal = (journal: Journal, overrides?: Partial<Journal>): Required<Journal> => ({
  get head() {
    return journal.head
  },
  get bytes() {
    return journal.bytes
  },
  append: (after, bytes, isEssential) => journal.append(after, bytes, isEssential),
  sync: () => journal.sync(),
  read: (after) => journal.read(after),
  readsAnytime: journal.readsAnytime ?? false,
  drop: (through) => journal.drop(through),
  ...overrides,
})

const forwardRows = (rows: Rows, overrides?: Partial<Rows>): CompleteStorage['rows'] => ({
  get: (key) => rows.get(key),
  write: (writes, sync) => rows.write(writes, sync),
  scan: () => rows.scan(),
  compact: async (liveBytes) => rows.compact?.(liveBytes),
  freeBytes: () => rows.freeBytes?.(),
  limitBuffer: (maxBytes) => rows.limitBuffer?.(maxBytes),
  lendToBuffer: (bytes) => rows.lendToBuffer?.(bytes),
  bufferBytes: () => rows.bufferBytes?.() ?? 0,
  local: rows.local,
  ...overrides,
})

const completeJournal = (journal: Journal): Required<Journal> =>
  journal.readsAnytime === undefined ? forwardJournal(journal) : (journal as Required<Journal>)

const completeRows = (rows: Rows): CompleteStorage['rows'] => {
  if (rows.getMany) return forwardRows(rows, { get: batchReads((keys) => rows.getMany!(keys)) })
  return rows.compact ? (rows as CompleteStorage['rows']) : forwardRows(rows)
}

/**
 * Returns true if there is any row. It scans, so call it before the first write.
 *
 * @example
 * const isEmpty = storage.journal.head === 0 && !(await hasRows(storage.rows))
 */
export const hasRows = async (rows: Rows): Promise<boolean> => {
  for await (const chunk of rows.scan()) if (chunk.length > 0) return true
  return false
}

type PendingRead = Omit<Deferred<Uint8Array | undefined>, 'promise'> & { readonly key: Uint8Array }

/** Combines the reads of one tick into `getMany` calls. */
const batchReads = (getMany: NonNullable<Rows['getMany']>): Rows['get'] => {
  let pending: PendingRead[] = []
  const read = async (batch: readonly PendingRead[]) => {
    try {
      const values = await getMany(batch.map(({ key }) => key))
      for (const [index, { resolve }] of batch.entries()) resolve(values[index])
    } catch (error) {
      for (const { reject } of batch) reject(error)
    }
  }
  const flushReads = async () => {
    // Wait for a microtask, so that the caller can request more rows first.
    await undefined
    const reads = pending
    pending = []
    for (let start = 0; start < reads.length; start += MAX_KEYS_PER_READ)
      void read(reads.slice(start, start + MAX_KEYS_PER_READ))
  }
  return (key) =>
    new Promise((resolve, reject) => {
      if (pending.push({ key, resolve, reject }) === 1) void flushReads()
    })
}

/**
 * Wraps a store's storage so that all writes can be blocked while its region decides whether to move to another
 * location. To the store, this looks like a disk that hangs.
 */
export class WriteGate {
  /** The storage whose writes go through the gate. */
  readonly storage: CompleteStorage
  /** The underlying storage, which bypasses the gate. */
  readonly ungated: CompleteStorage
  readonly #writesInProgress = new WorkCounter()
  #appending: Promise<void> | undefined
  /** Set while the gate is shut. It is rejected if writes will never pass again. */
  #reopening: Deferred | undefined

  constructor(ungated: CompleteStorage) {
    const { journal, rows } = ungated
    const append: typeof journal.append = (after, bytes, isEssential) => {
      if (this.#reopening) return this.#reopening.promise.then(() => append(after, bytes, isEssential))
      this.#appending = journal.append(after, bytes, isEssential)
      return this.#appending
    }
    this.ungated = ungated
    this.storage = withOverrides(
      ungated,
      { append, drop: (through) => this.#whenOpen(() => journal.drop(through)) },
      { write: (writes, sync) => this.#whenOpen(() => rows.write(writes, sync)) },
    )
  }

  #whenOpen(write: () => Promise<void>): Promise<void> {
    return this.#reopening
      ? this.#reopening.promise.then(() => this.#whenOpen(write))
      : this.#writesInProgress.track(write())
  }

  /** Blocks further writes. Resolves when those already in progress have finished. */
  async shut(): Promise<void> {
    this.#reopening ??= deferred()
    this.#reopening.promise.catch(() => {})
    await allSettled([this.#appending, this.#writesInProgress.idle()])
  }

  open(): void {
    const reopening = this.#reopening
    this.#reopening = undefined
    reopening?.resolve()
  }

  /** Fails the waiting writes, and all later ones. */
  refuse(error: Error): void {
    void this.shut()
    this.#reopening!.reject(error)
  }
}
