/** An engine behind a simulated network: it counts round trips, and a test decides how appends end. */
import type { StorageEngine } from '@sojourn/core/internal'
import { type CompleteStorage, completeStorage, levelEngine } from '@sojourn/store'

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve))

/** The end of held appends. */
interface End {
  readonly error?: Error
  /** True if the journal has the entry although the append fails. */
  readonly isKept?: boolean
}

export interface HeldAppend {
  /** Resolves when an append is under way. */
  readonly begun: Promise<void>
  /** Ends it; without an error, it succeeds. Later appends are not held. */
  end(how?: End): void
}

export interface RemoteEngine extends StorageEngine {
  /** Round trips since the last call, by kind. */
  trips(): { readonly append: number; readonly read: number }
  /** Holds the next appends. */
  hold(): HeldAppend
}

const signal = <T>() => {
  let give!: (value: T) => void
  const given = new Promise<T>((resolve) => {
    give = resolve
  })
  return { give, given }
}

export const remoteEngine = (engine: StorageEngine = levelEngine): RemoteEngine => {
  let counts = { append: 0, read: 0 }
  let held: { readonly begun: () => void; readonly end: Promise<End> } | undefined
  return {
    trips() {
      const { append, read } = counts
      counts = { append: 0, read: 0 }
      return { append, read }
    },
    hold() {
      const begun = signal<void>()
      const end = signal<End>()
      held = { begun: begun.give, end: end.given }
      return {
        begun: begun.given,
        end(how = {}) {
          held = undefined
          end.give(how)
        },
      }
    },
    async open(...place) {
      const storage = completeStorage(await engine.open(...place))
      const { journal, rows } = storage
      const append = async (after: number, entry: Uint8Array) => {
        counts.append++
        const bytes = new Uint8Array(entry)
        held?.begun()
        const { error, isKept = error === undefined } = (await held?.end) ?? {}
        await nextTurn()
        if (isKept) await journal.append(after, bytes)
        if (error) throw error
      }
      const remote = {
        ...storage,
        journal: {
          get head() {
            return journal.head
          },
          get bytes() {
            return journal.bytes
          },
          append,
          sync: () => journal.sync(),
          read: (after: number) => journal.read(after),
          readsAnytime: journal.readsAnytime,
          drop: (through: number) => journal.drop(through),
        },
        rows: {
          get: () => {
            throw new Error('getMany is called instead')
          },
          async getMany(keys: readonly Uint8Array[]) {
            counts.read++
            await nextTurn()
            return Promise.all(keys.map((key) => rows.get(key)))
          },
          write: (...writes: Parameters<CompleteStorage['rows']['write']>) => rows.write(...writes),
          scan: () => rows.scan(),
          compact: () => rows.compact(),
        },
      }
      return remote
    },
  }
}
