/**
 * Vacuums the journal and the rows, to erase deleted data or to make space on a full disk.
 *
 * On a full disk, a plain VACUUM has two problems:
 * - It needs some space itself, for the maps of free and visible pages. So 700 kB of rows in `notes` are kept as a
 *   *reserve*, and deleted first. A part is stored again at once, because checkpoints would take it all, and the next
 *   VACUUM would fail.
 * - It gives back only the end of a file, where the newest journal entries are. The rows could then never grow into the
 *   space of a dropped journal. So those entries are written again, which moves them to the front.
 */
import { type Clock, pause } from '@sojourn/core/internal'
import { Batcher } from '../shared/batcher.js'
import { isFullFailure } from '../shared/failure.js'
import type { PostgresSession } from './session.js'
import { quoteLiteral, type TableNames } from './tables.js'

/** Aborts a VACUUM that hangs. */
const TIMEOUT_MS = 3_600_000
/** The reserve is stored after this many written bytes, so that the database of a test or a script gets none. */
const RESERVE_AFTER_BYTES = 1024 * 1024
/** Each row of the reserve has this many random numbers, which do not compress. */
const NUMBERS_PER_ROW = 3_200
/** The index of all these rows must fit into one page, or their own VACUUM would need space. */
const RESERVE_ROWS = 12
/** The rows that stay for the next VACUUM. The space of the others lets the first checkpoints through. */
const KEPT_ROWS = 4
/** The longest that writes wait for a VACUUM that uses the reserve. */
const MAX_WRITE_WAIT_MS = 3_000
/** The journal is moved in parts, because each needs as much unused space in its file as it is large. */
const MOVED_PARTS = 8
/** A journal that uses more of its file is not moved, because its file would grow into the reserve. */
const MAX_USED_SHARE = 0.8
const ENTRY_OVERHEAD_BYTES = 48
/** A larger journal is not moved, because its copy in the write-ahead log could stop the server. */
const MAX_MOVED_BYTES = 32 * 1024 * 1024

export class Vacuum {
  readonly #tables: TableNames
  readonly #openSession: () => Promise<PostgresSession>
  readonly #clock: Clock
  /** Concurrent requests of several shards share one run. An item is true if the disk is full. */
  readonly #requests: Batcher<boolean, undefined>
  readonly #closeController = new AbortController()
  #bytesUntilReserve = RESERVE_AFTER_BYTES
  /** Set while the reserve is in use. Large writes must wait for it, or they would take its space. */
  usingReserve: Promise<void> | undefined

  constructor(tables: TableNames, openSession: () => Promise<PostgresSession>, clock: Clock, maxWaiting: number) {
    this.#tables = tables
    this.#openSession = openSession
    this.#clock = clock
    const send = async (requests: readonly boolean[]) => {
      await (requests.includes(true) ? this.#makeSpace() : this.#execute([`vacuum ${tables.rows}, ${tables.journal}`]))
      return []
    }
    this.#requests = new Batcher<boolean, undefined>({ clock, maxWaiting, send })
  }

  run(isFull: boolean): Promise<void> {
    return this.#requests.add(isFull)
  }

  /** Counts bytes that are written, and stores the reserve when that is due. It is only a precaution, so it may fail. */
  onWrite(bytes: number): void {
    this.#bytesUntilReserve -= bytes
    if (this.#bytesUntilReserve > 0) return
    this.#bytesUntilReserve = Number.POSITIVE_INFINITY
    this.#execute(this.#storeReserve(RESERVE_ROWS)).catch(() => {})
  }

  /** Returns the statements that store as many of these rows as fit. */
  #storeReserve(count: number): string[] {
    const { notes } = this.#tables
    const store = (number: number) => `insert into ${notes} select 'reserve ${number}', string_agg(random()::text, '')
      from generate_series(1, ${NUMBERS_PER_ROW}) on conflict do nothing`
    // The first VACUUM creates the maps of the table, before these rows take the last space.
    return [store(0), `vacuum ${notes}`, ...Array.from({ length: count - 1 }, (_, at) => store(at + 1))]
  }

  async #makeSpace(): Promise<void> {
    const { rows, journal, notes } = this.#tables
    const vacuumJournal = `vacuum (index_cleanup) ${journal}`
    const move = (part: number) => `update ${journal} set bytes = bytes || '' where ctid = any(array(
      select ctid from ${journal} where (shard + number) % ${MOVED_PARTS} = ${part}
        and (select sum(octet_length(bytes) + ${ENTRY_OVERHEAD_BYTES}) from ${journal})
          <= least(${MAX_MOVED_BYTES}, ${MAX_USED_SHARE} * pg_table_size(${quoteLiteral(journal)}))
      for update skip locked))`
    const wait = pause(this.#clock, MAX_WRITE_WAIT_MS)
    this.usingReserve = wait.over.then(() => {
      this.usingReserve = undefined
    })
    this.#bytesUntilReserve = RESERVE_AFTER_BYTES
    await this.#execute([
      `delete from ${notes} where name like 'reserve%'`,
      `vacuum ${notes}`,
      // An index reuses its empty pages only after a second vacuum, and a transaction in between.
      ...[vacuumJournal, 'select txid_current()', vacuumJournal],
      ...Array.from({ length: MOVED_PARTS }, (_, part) => [move(part), vacuumJournal]).flat(),
      `vacuum ${rows}`,
      ...this.#storeReserve(KEPT_ROWS),
    ]).finally(wait.end)
  }

  /** Uses a separate connection, because VACUUM can take minutes. Stops early if the database is closed. */
  async #execute(statements: readonly string[]): Promise<void> {
    const session = await this.#openSession()
    const abort = () => session.abort()
    const { signal } = this.#closeController
    const timer = this.#clock.after(TIMEOUT_MS, abort)
    signal.addEventListener('abort', abort)
    if (signal.aborted) abort()
    try {
      for (const sql of statements)
        await session.executeWithoutTransaction(sql, TIMEOUT_MS).catch((error: unknown) => {
          // A later statement may still make space.
          if (!isFullFailure(error) || sql === statements.at(-1)) throw error
        })
      await session.end()
    } catch (error) {
      if (!signal.aborted) throw error
    } finally {
      signal.removeEventListener('abort', abort)
      timer.cancel()
      abort()
    }
  }

  close(): void {
    this.#closeController.abort()
  }
}
