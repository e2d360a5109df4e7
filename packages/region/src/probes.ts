/** The hooks through which `admin/meter.ts` measures a region's calls and writes. Unset hooks cost nothing. */
import type { Call, Clock, StorageEngine } from '@sojourn/core/internal'
import { type CompleteStorage, completeStorage } from '@sojourn/store'

type DiskWork = 'append' | 'sync' | 'rows'

export interface Probes {
  /** Performs and times each call of the session API. */
  meter: { time(call: Call, perform: (call: Call) => unknown): unknown } | undefined
  /** Called after each journal append, sync and batch of rows. */
  onWrite: ((what: DiskWork, seconds: number, ok: boolean) => void) | undefined
  /** Called when the region has closed. */
  readonly onClose: (() => void)[]
}

/** Wraps an engine to time its writes. @param probe returns undefined while no meter is attached */
export const timedEngine = (engine: StorageEngine, clock: Clock, probe: () => Probes['onWrite']): StorageEngine => {
  const timed = <T extends Promise<void> | undefined>(kind: DiskWork, write: () => T): T => {
    const report = probe()
    if (report === undefined) return write()
    const start = clock.monotonic()
    const reporter = (ok: boolean) => () => report(kind, (clock.monotonic() - start) / 1_000, ok)
    try {
      const pendingWrite = write()
      if (pendingWrite) pendingWrite.then(reporter(true), reporter(false))
      else reporter(true)()
      return pendingWrite
    } catch (error) {
      reporter(false)()
      throw error
    }
  }
  return {
    async open(location, region): Promise<CompleteStorage> {
      const storage = completeStorage(await engine.open(location, region))
      const { journal, rows } = storage
      return {
        ...storage,
        journal: {
          get head() {
            return journal.head
          },
          get bytes() {
            return journal.bytes
          },
          append: (after, bytes) => timed('append', () => journal.append(after, bytes)),
          sync: () => timed('sync', () => journal.sync()),
          read: (after) => journal.read(after),
          readsAnytime: journal.readsAnytime,
          drop: (through) => journal.drop(through),
        },
        rows: {
          get: (key) => rows.get(key),
          scan: () => rows.scan(),
          write: (writes, sync) => timed('rows', () => rows.write(writes, sync)),
          compact: () => rows.compact(),
          limitBuffer: (maxBytes) => rows.limitBuffer?.(maxBytes),
        },
      }
    },
  }
}
