/** Measures the writes of a storage engine. */
import type { Clock, StorageEngine } from '@sojourn/core/internal'
import { type CompleteStorage, completeStorage } from '@sojourn/store'
import type { DiskWork, Probes } from '../probes.js'

/** @param probe returns undefined while nobody measures */
export const timedEngine = (engine: StorageEngine, clock: Clock, probe: () => Probes['wrote']): StorageEngine => {
  const timed = <A extends unknown[]>(what: DiskWork, call: (...args: A) => Promise<void> | undefined) => {
    return (...args: A): Promise<void> | undefined => {
      const seen = probe()
      if (seen === undefined) return call(...args)
      const start = clock.monotonic()
      const done = (ok: boolean) => seen(what, (clock.monotonic() - start) / 1_000, ok)
      try {
        const work = call(...args)
        if (work === undefined) done(true)
        else
          work.then(
            () => done(true),
            () => done(false),
          )
        return work
      } catch (error) {
        done(false)
        throw error
      }
    }
  }
  return {
    async open(location, region) {
      const storage = completeStorage(await engine.open(location, region))
      const { journal, rows } = storage
      const timedJournal: CompleteStorage['journal'] = {
        get head() {
          return journal.head
        },
        get bytes() {
          return journal.bytes
        },
        append: timed('append', (after, bytes) => journal.append(after, bytes)),
        sync: timed('sync', () => journal.sync()) as typeof journal.sync,
        read: (after) => journal.read(after),
        readsAnytime: journal.readsAnytime,
        drop: (through) => journal.drop(through),
      }
      const timedRows: CompleteStorage['rows'] = {
        get: (key) => rows.get(key),
        scan: () => rows.scan(),
        write: timed('rows', (writes, sync) => rows.write(writes, sync)) as typeof rows.write,
        compact: () => rows.compact(),
        limitBuffer: (maxBytes) => rows.limitBuffer?.(maxBytes),
      }
      const { place, isEmptied } = storage
      return { journal: timedJournal, rows: timedRows, place, isEmptied, close: () => storage.close() }
    },
  }
}
