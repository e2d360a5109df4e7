/** Fills in the optional parts of a storage engine with defaults, so that the store can rely on all of them. */
import type { Deferred, Journal, Rows, Storage } from '@sojourn/core/internal'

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
