/** An engine that completes every read, write and append at least one tick of the event loop later. */
import type { StorageEngine } from '@sojourn/core/internal'
import { type CompleteStorage, completeStorage } from '@sojourn/store'

const nextTurn = () => new Promise<void>((resolve) => setImmediate(resolve))

export const lateEngine = (engine: StorageEngine): StorageEngine => ({
  async open(...place) {
    await nextTurn()
    const storage = completeStorage(await engine.open(...place))
    const { journal, rows } = storage
    /** Writes are applied in the order of the calls, as over a database connection. */
    let taken: Promise<unknown> = Promise.resolve()
    const inOrder = <T>(write: () => T | Promise<T>): Promise<T> => {
      const writing = taken.then(nextTurn).then(write)
      taken = writing.catch(() => {})
      return writing
    }
    const late: CompleteStorage = {
      ...storage,
      journal: {
        get head() {
          return journal.head
        },
        get bytes() {
          return journal.bytes
        },
        append: (after, bytes) => inOrder(() => journal.append(after, bytes)),
        sync: () => inOrder(() => journal.sync()),
        async *read(after) {
          for await (const entries of journal.read(after)) {
            await nextTurn()
            yield entries
          }
        },
        readsAnytime: journal.readsAnytime,
        drop: (through) => inOrder(() => journal.drop(through)),
      },
      rows: {
        async get(key) {
          await nextTurn()
          const value = await rows.get(key)
          await nextTurn()
          return value
        },
        write: (writes, sync) => inOrder(() => rows.write(writes, sync)),
        scan: () => rows.scan(),
        compact: () => inOrder(() => rows.compact()),
      },
      close: () => inOrder(() => storage.close()),
    }
    return late
  },
})
