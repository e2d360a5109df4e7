/**
 * Vacuums the journal and the rows, to erase deleted data or to make space on a full disk.
 *
 * On a full disk, a plain VACUUM has two problems:
 * - It needs some space itself, for the maps of free and visible pages. So a note of half a megabyte is kept as a
 *   *reserve*, and deleted first.
 * - It gives back only the end of a file, where the newest journal entries are. The rows could then never grow into the
 *   space of a dropped journal. So those entries are written again, which moves them to the front.
 */
import type { Clock } from '@sojourn/core/internal'
import { Batcher } from '../shared/batcher.js'
import { isFullFailure } from '../shared/failure.js'
import type { PostgresSession } from './session.js'
import type { TableNames } from './tables.js'

/** Aborts a VACUUM that hangs. */
const TIMEOUT_MS = 3_600_000
/** The reserve is stored after this many written bytes, so that the database of a test or a script gets none. */
const RESERVE_AFTER_BYTES = 1024 * 1024
/** The reserve consists of this many random numbers, which do not compress. Its index must fit into one page. */
const RESERVE_NUMBERS = 28_000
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
    const { notes } = this.#tables
    const store = `insert into ${notes} select 'reserve', string_agg(random()::text, '')
      from generate_series(1, ${RESERVE_NUMBERS}) on conflict do nothing`
    this.#execute([store, `vacuum ${notes}`]).catch(() => {})
  }

  async #makeSpace(): Promise<void> {
    const { rows, journal, notes } = this.#tables
    const useReserve = [`delete from ${notes} where name = 'reserve'`, `vacuum ${notes}`]
    // An index reuses its empty pages only after a second vacuum, and a transaction in between.
    const vacuumJournal = [`vacuum ${journal}`, 'select txid_current()', `vacuum ${journal}`]
    this.usingReserve = this.#execute([...useReserve, ...vacuumJournal]).catch(() => {})
    await this.usingReserve
    this.usingReserve = undefined
    this.#bytesUntilReserve = RESERVE_AFTER_BYTES
    const moveEntries = `update ${journal} set bytes = bytes || '' where ctid = any(array(
      select ctid from ${journal} where (select sum(octet_length(bytes)) from ${journal}) <= ${MAX_MOVED_BYTES}
      for update skip locked))`
    await this.#execute([moveEntries, `vacuum ${journal}`, `vacuum ${rows}`])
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
