/** The hooks through which `admin/meter.ts` measures a region's calls and writes. Unset hooks cost nothing. */
import type { Call, Clock, ErrorCode, StorageEngine } from '@sojourn/core/internal'
import { completeStorage, withOverrides } from '@sojourn/store'

type DiskWork = 'append' | 'sync' | 'rows'

export interface Probes {
  /** Performs and times each call of the session API, and each wait for a lock. */
  meter:
    | {
        time(call: Call, perform: (call: Call) => unknown): unknown
        timeLockWait(wait: () => Promise<void>): Promise<void>
      }
    | undefined
  /** Called after each journal append, sync and batch of rows. */
  onWrite: ((what: DiskWork, seconds: number, ok: boolean) => void) | undefined
  /** Counts a fault. Unlike a listener, it does not keep the fault from being printed. */
  onFault: ((code: ErrorCode) => void) | undefined
  /** Called with each sample of `shards/owner-delay.ts`. */
  onOwnerDelay?: (seconds: number) => void
  /** Called when the region has closed. */
  readonly onClose: (() => void)[]
}

/** Wraps an engine to time its writes. It measures nothing while no meter is attached. */
export const timedEngine = (engine: StorageEngine, clock: Clock, probes: Pick<Probes, 'onWrite'>): StorageEngine => {
  const timed = <T extends Promise<void> | undefined>(kind: DiskWork, write: () => T): T => {
    const report = probes.onWrite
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
    async open(location, region, options) {
      const storage = completeStorage(await engine.open(location, region, options))
      const { journal, rows } = storage
      const append: typeof journal.append = (after, bytes, isEssential) =>
        timed('append', () => journal.append(after, bytes, isEssential))
      const write: typeof rows.write = (writes, sync) => timed('rows', () => rows.write(writes, sync))
      return withOverrides(storage, { append, sync: () => timed('sync', () => journal.sync()) }, { write })
    },
  }
}
