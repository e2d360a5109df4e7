/**
 * One shard in the simulated database, as the storage (journal and rows) of a replica. Every statement carries the
 * random token of the process's lease, and the database refuses it once the lease has another token. This fences off
 * former owners.
 */
import type { Clock, Journal, JournalEntry, Random, Row, Rows, RowWrite, Storage } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'
import type { SimulatedStatement } from './database.js'
import { ConnectionLost, type DatabaseClient } from './database-client.js'
import { headOf, journalBytesOf, type ShardTable } from './tables.js'

export interface ShardStorageOptions {
  readonly connection: DatabaseClient
  readonly shard: number
  /** The lease token under which the shard was opened. */
  readonly token: string
  /** The number of the last journal entry at the opening. */
  readonly head: number
  /** The size of the journal at the opening. */
  readonly bytes: number
  /** Identifies this copy of the data. It changes when a standby that may lack the last writes takes over. */
  readonly place: string
  readonly clock: Clock
  readonly random: Random
  /** How long to retry a statement while the database is unreachable, milliseconds. */
  readonly retryForMs: number
  /** Called at the time at which the database accepts a write. */
  readonly onWriteAccepted: () => void
}

/** The most journal entries or rows in one answer. */
const PAGE_SIZE = 64
const RETRY_MS = 50

/** The result of a statement whose lease token is not the current one. */
const FENCED = Symbol('another owner')

/**
 * A shard's storage that survives lost connections. If the answer to a write is lost, the write may have been applied,
 * or may still be on its way. The storage then rotates its lease token, so that the database refuses the old statement,
 * and sends the write again. Each journal entry has a random id, so that a retry does not append it twice.
 */
export class SimulatedShardStorage implements Storage {
  readonly #options: ShardStorageOptions
  readonly journal: Journal
  readonly rows: Rows
  readonly place: string
  #token: string
  /** The new token during a rotation. Writes wait until the database confirms that it has stored this token. */
  #nextToken: string | undefined
  #tokenRotation: Promise<void> | undefined
  #isClosed = false
  #head: number
  #bytes: number
  /** The last write of rows. Writes are chained, because they must apply in the order of the calls. */
  #lastWrite: Promise<unknown> = Promise.resolve()

  constructor(options: ShardStorageOptions) {
    this.#options = options
    this.#token = options.token
    this.#head = options.head
    this.#bytes = options.bytes
    this.place = options.place
    this.journal = this.#journalOf()
    this.rows = this.#rowsOf()
  }

  /** The lease tokens that this process may hold, and therefore renews. */
  get tokens(): string[] {
    if (this.#isClosed) return []
    return this.#nextToken === undefined ? [this.#token] : [this.#token, this.#nextToken]
  }

  #journalOf(): Journal {
    const storage = this
    return {
      get head() {
        return storage.#head
      },
      get bytes() {
        return storage.#bytes
      },
      append: (after, bytes) => this.#append(after, new Uint8Array(bytes)),
      // An answered statement is already durable.
      sync: async () => {},
      read: (after) => this.#read(after),
      readsAnytime: true,
      drop: async (through) => {
        this.#bytes = await this.#write((table) => {
          const count = Math.max(0, Math.min(through, headOf(table)) - table.dropped)
          table.dropped += count
          table.entries.splice(0, count)
          return journalBytesOf(table)
        })
      },
    }
  }

  async #append(after: number, bytes: Uint8Array): Promise<void> {
    const id = this.#options.random.bytes(8).toHex()
    // The statement returns the new head. If the journal does not end at `after`, it returns the actual head, negated.
    const head = await this.#write((table) => {
      const last = headOf(table)
      // An earlier attempt has already appended this entry, and only its answer was lost.
      if (last === after + 1 && table.entries.at(-1)?.id === id) return last
      if (last === after) table.entries.push({ id, bytes })
      return last === after ? after + 1 : -last
    })
    if (head !== after + 1)
      throw new SojournError('STORE_FENCED', `the journal ends at entry ${-head}, not at ${after}`)
    this.#head = head
    this.#bytes += bytes.length
  }

  async *#read(after: number): AsyncIterable<readonly JournalEntry[]> {
    for (let lastReadEntry = after; ;) {
      const page = await this.#query(({ entries, dropped }) => {
        const start = Math.max(0, lastReadEntry - dropped)
        return entries
          .slice(start, start + PAGE_SIZE)
          .map(({ bytes }, index): JournalEntry => ({ number: dropped + start + index + 1, bytes }))
      })
      if (page.length === 0) return
      lastReadEntry = page.at(-1)!.number
      yield page
    }
  }

  #rowsOf(): Rows {
    return {
      get: (key) => this.#query(({ rows }) => rows.get(key.toHex())),
      getMany: (keys) => this.#query(({ rows }) => keys.map((key) => rows.get(key.toHex()))),
      write: (writes) => {
        const batch = writes.map((write) => ({ ...write, name: write.key.toHex() }))
        const writeBatch = () => this.#write((table) => applyTo(table, batch))
        const written = this.#lastWrite.then(writeBatch, writeBatch)
        this.#lastWrite = written
        return written
      },
      scan: () => this.#scan(),
    }
  }

  async *#scan(): AsyncIterable<readonly Row[]> {
    for (let lastReadKey = ''; ;) {
      const page = await this.#query(({ rows }) =>
        [...rows.keys()]
          .filter((key) => key > lastReadKey)
          .sort()
          .slice(0, PAGE_SIZE)
          .map((key) => [key, rows.get(key)!] as const),
      )
      if (page.length === 0) return
      lastReadKey = page.at(-1)![0]
      yield page.map(([key, value]): Row => [Uint8Array.fromHex(key), value])
    }
  }

  /**
   * Reads under the lease, so that a former owner never mixes the next owner's rows with its own.
   * @throws STORE_FENCED
   */
  async #query<T>(read: (table: ShardTable) => T): Promise<T> {
    const { connection, shard } = this.#options
    for (;;) {
      const token = this.#token
      const result = await this.#withRetries(() =>
        connection.query(({ shards, timeline }) => {
          const table = shards[shard]!
          return isHeldBy(table, token, timeline) ? read(table) : FENCED
        }),
      )
      if (result !== FENCED) return result
      // The process may have replaced the token itself, without having received the answer yet.
      if (this.#nextToken !== undefined) await this.#rotateToken()
      else if (token === this.#token) throw fencedError()
    }
  }

  /**
   * Writes under the lease, and retries with a new token if the connection is lost.
   * @throws STORE_FENCED, STORE_FAILED
   */
  async #write<T>(change: (table: ShardTable) => T): Promise<T> {
    const { connection, shard, onWriteAccepted } = this.#options
    let mayHaveApplied = false
    if (this.#nextToken !== undefined) await this.#rotateToken()
    for (;;) {
      const token = this.#token
      const statement: SimulatedStatement<T | typeof FENCED> = ({ shards, timeline }) => {
        const table = shards[shard]!
        return isHeldBy(table, token, timeline) ? change(table) : FENCED
      }
      try {
        const answer = await connection.query(statement, (value) => value !== FENCED && onWriteAccepted())
        if (answer !== FENCED) return answer
        // If this process has replaced the token meanwhile, it still has the lease, and the loop tries again.
        if (token === this.#token) throw fencedError({ mayHaveApplied })
      } catch (error) {
        if (!(error instanceof ConnectionLost)) throw error
        mayHaveApplied = true
        if (token === this.#token) await this.#rotateToken()
      }
    }
  }

  /** Replaces the lease token, so that delayed statements are refused. Concurrent callers share one rotation. */
  #rotateToken(): Promise<void> {
    this.#tokenRotation ??= this.#replaceToken().finally(() => {
      this.#tokenRotation = undefined
    })
    return this.#tokenRotation
  }

  async #replaceToken(): Promise<void> {
    const { connection, shard, random } = this.#options
    const formerToken = this.#token
    const nextToken = this.#nextToken ?? random.bytes(8).toHex()
    this.#nextToken = nextToken
    const swapToken: SimulatedStatement<boolean> = ({ shards, timeline }) => {
      const table = shards[shard]!
      const { lease } = table
      if (lease === undefined || lease.timeline !== timeline) return false
      if (lease.token === formerToken) table.lease = { ...lease, token: nextToken }
      return lease.token === formerToken || lease.token === nextToken
    }
    if (!(await this.#withRetries(() => connection.query(swapToken), { mayHaveApplied: true })))
      throw fencedError({ mayHaveApplied: true })
    this.#token = nextToken
    this.#nextToken = undefined
  }

  /** Retries an idempotent statement for up to `retryForMs`. */
  async #withRetries<T>(query: () => Promise<T>, errorDetails: { readonly mayHaveApplied?: boolean } = {}): Promise<T> {
    const { clock, retryForMs } = this.#options
    const deadline = clock.monotonic() + retryForMs
    for (;;) {
      try {
        return await query()
      } catch (cause) {
        if (!(cause instanceof ConnectionLost)) throw cause
        if (clock.monotonic() >= deadline) {
          const message = `the database has not answered for ${retryForMs} ms: ${cause.message}`
          throw new SojournError('STORE_FAILED', message, { cause, ...errorDetails })
        }
        await new Promise<void>((resolve) => void clock.after(RETRY_MS, resolve))
      }
    }
  }

  /** Releases the lease, or leaves it to expire if the database does not answer. */
  async close(): Promise<void> {
    const { connection, shard } = this.#options
    const { tokens } = this
    this.#isClosed = true
    const releaseLease: SimulatedStatement<void> = ({ shards }) => {
      const table = shards[shard]!
      if (table.lease && tokens.includes(table.lease.token)) table.lease = undefined
    }
    await connection.query(releaseLease).catch(() => {})
  }
}

/** `timeline` counts the database's failovers that may have lost writes. A lease from an earlier timeline is void. */
const isHeldBy = ({ lease }: ShardTable, token: string, timeline: number): boolean =>
  lease?.token === token && lease.timeline === timeline

const fencedError = (errorDetails: { readonly mayHaveApplied?: boolean } = {}): SojournError =>
  new SojournError('STORE_FENCED', 'another process has taken the shard', errorDetails)

const applyTo = ({ rows }: ShardTable, writes: readonly (RowWrite & { readonly name: string })[]): void => {
  for (const write of writes) {
    if (write.type === 'put') rows.set(write.name, new Uint8Array(write.value))
    else rows.delete(write.name)
  }
}
