/**
 * Removes records from a closed store, or replaces them by older ones, so that it differs from its peers and no feed
 * corrects it.
 */
import { join } from 'node:path'
import { sessionKey } from '@sojourn/replica'
import { Level } from 'level'

/** The first byte of the keys of records, and of the index's copy from a clean close (SPEC.md). */
const RECORD = 0x72
const INDEX = 0x69

const rowKey = (id: string): Uint8Array => Buffer.concat([Uint8Array.of(RECORD), Buffer.from(sessionKey(id), 'hex')])

type Rows = Level<Uint8Array, Uint8Array> & { compactRange(start: Uint8Array, end: Uint8Array): Promise<void> }

const withRows = async <T>(location: string, work: (rows: Rows) => Promise<T>): Promise<T> => {
  const rows = new Level<Uint8Array, Uint8Array>(join(location, 'rows'), {
    keyEncoding: 'view',
    valueEncoding: 'view',
  }) as Rows
  // The store's setting, because a compaction here would otherwise compress the rows.
  await rows.open({ compression: false })
  try {
    return await work(rows)
  } finally {
    await rows.close()
  }
}

/** The stored row of a record. */
export type SavedRow = readonly [id: string, row: Uint8Array]

/** The current rows of some sessions. */
export const savedRows = (location: string, ids: readonly string[]): Promise<SavedRow[]> =>
  withRows(location, async (rows) =>
    ids.map((id) => {
      const row = rows.getSync(rowKey(id))
      if (row === undefined) throw new Error('a session that was to be altered has no row')
      return [id, row] as const
    }),
  )

/** Restores older rows and removes others. The store then rebuilds its index. */
export const alterRows = (
  location: string,
  { older = [], removed = [] }: { readonly older?: readonly SavedRow[]; readonly removed?: readonly string[] },
): Promise<void> =>
  withRows(location, async (rows) => {
    await rows.clear({ gte: Uint8Array.of(INDEX), lt: Uint8Array.of(INDEX + 1) })
    for (const [id, row] of older) await rows.put(rowKey(id), row)
    for (const id of removed) await rows.del(rowKey(id))
  })

/** LevelDB frees the space of replaced rows when it compacts; this starts a compaction. */
export const compactRows = (location: string): Promise<void> =>
  withRows(location, (rows) => rows.compactRange(new Uint8Array(0), new Uint8Array(48).fill(0xff)))
