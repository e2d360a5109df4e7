/** A simulated database for one store. It keeps its data across openings, and can lose the last writes in a failover. */
import type { JournalEntry, Row, RowWrite, Storage, StorageEngine } from '@sojourn/core/internal'
import { SojournError } from '@sojourn/core/internal'

interface State {
  /** Undefined for dropped entries. */
  readonly journal: readonly (Uint8Array | undefined)[]
  readonly rows: ReadonlyMap<string, Row>
  /** Counts the batches of rows. */
  readonly written: number
}

const roundTrip = () => new Promise<void>((resolve) => setImmediate(resolve))
const nameOf = (key: Uint8Array): string => Buffer.from(key).toString('hex')

export class Database implements StorageEngine {
  #state: State = { journal: [], rows: new Map(), written: 0 }
  #owner: object | undefined

  /** The present data, to be given to {@link failOver}. */
  get state(): State {
    return this.#state
  }

  /** Continues with an earlier state, as if a standby had taken over that lagged. Open storages notice it when they write. */
  failOver(state: State): void {
    this.#state = state
  }

  async open(): Promise<Storage> {
    const owner = {}
    this.#owner = owner
    await roundTrip()
    let head = this.#state.journal.length
    let { written } = this.#state
    const check = (isAsExpected: boolean) => {
      if (this.#owner !== owner || !isAsExpected) throw new SojournError('STORE_FENCED', 'another owner or a lost tail')
    }
    return {
      place: 'the same database',
      journal: {
        get head() {
          return head
        },
        bytes: 0,
        append: async (after, bytes) => {
          await roundTrip()
          check(after === this.#state.journal.length)
          this.#state = { ...this.#state, journal: [...this.#state.journal, bytes] }
          head++
        },
        sync: async () => {},
        read: (after) => this.#read(after),
        drop: async (through) => {
          const journal = this.#state.journal.map((bytes, index) => (index < through ? undefined : bytes))
          this.#state = { ...this.#state, journal }
        },
      },
      rows: {
        get: async (key) => {
          await roundTrip()
          return this.#state.rows.get(nameOf(key))?.[1]
        },
        write: async (writes) => {
          await roundTrip()
          check(written === this.#state.written)
          written++
          this.#state = { ...this.#state, rows: after(this.#state.rows, writes), written }
        },
        scan: () => this.#scan(),
      },
      close: async () => {},
    }
  }

  async *#read(after: number): AsyncIterable<readonly JournalEntry[]> {
    const entries = this.#state.journal.map((bytes, index) => ({ number: index + 1, bytes }))
    yield entries.filter(({ number, bytes }) => number > after && bytes !== undefined)
  }

  async *#scan(): AsyncIterable<readonly Row[]> {
    yield [...this.#state.rows.values()].sort(([a], [b]) => Buffer.compare(a, b))
  }
}

const after = (rows: ReadonlyMap<string, Row>, writes: readonly RowWrite[]): ReadonlyMap<string, Row> => {
  const next = new Map(rows)
  for (const write of writes)
    if (write.type === 'put') next.set(nameOf(write.key), [write.key, write.value])
    else next.delete(nameOf(write.key))
  return next
}
