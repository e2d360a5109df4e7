/** Regions that move, in virtual time. A test can make each step of their storage fail. */
import { type SharedStorage, SojournError } from '@sojourn/core/internal'
import { releaseOldLocation } from '@sojourn/region'
import type { SimulatedProcess } from '../../../packages/sim/src/machine/host.js'
import { Deployment, type Running } from '../../../packages/sim/src/peers/deployment.js'
import { SimulatedDatabase } from '../../../packages/sim/src/processes/database.js'

export type { Running }

const RECORD_ROW = 'r'
const FAILING_OPEN_MS = 50

/** An operation that changes a storage. */
export interface Step {
  readonly host: SimulatedProcess
  readonly location: string
  readonly what: string
}

export class MovingWorld extends Deployment {
  /** Called before each step. `lost`: it is made, and its answer is an error. */
  stepping: (step: Step) => 'refused' | 'lost' | undefined = () => undefined
  /** Called when a process has taken a shard's lease, before it reads the shard. If this throws, the opening fails. */
  opening: (shard: number, host: SimulatedProcess) => void = () => {}
  freeBytes: number | undefined

  /** Waits until the open processes have arrived with so many shards, releases the old place, and waits until it is erased. */
  moved(shards: number): Promise<void> {
    const isDone = ({ region }: Running) => {
      if (region.move?.keptUntil) releaseOldLocation(region.storage).catch(() => {})
      return (region.move?.state ?? 'done') === 'done' && region.status().shards.length === shards
    }
    return this.until(() => [...this.running].every(isDone))
  }

  /** The number of rows of sessions in a place. */
  recordsIn(location: string): number {
    const place = this.places.get(location)!
    if (place instanceof SimulatedDatabase) return place.rowKinds().filter((kind) => kind === RECORD_ROW).length
    return place.disks.reduce((sum, disk) => sum + (disk.countRows()[RECORD_ROW] ?? 0), 0)
  }

  /** The same storage, whose changes are steps. */
  protected override aroundStorage(storage: SharedStorage, host: SimulatedProcess, location: string): SharedStorage {
    const step = async <T>(what: string, make: () => T | Promise<T>): Promise<T> => {
      const fault = this.stepping({ host, location, what })
      if (!host.isAlive() || host.isPaused) await new Promise<void>((resolve) => host.deliver(resolve))
      const result = fault === 'refused' ? undefined : await make()
      if (fault) throw new SojournError('STORE_FAILED', 'no space left', { mayHaveApplied: fault === 'lost' })
      return result as T
    }
    const notes = storage.notes!
    return {
      ...{ shards: storage.shards, leaseMs: storage.leaseMs },
      renew: (leaseMs) => storage.renew(leaseMs),
      close: () => storage.close(),
      freeBytes: async () => this.freeBytes,
      notes: {
        read: (name) => notes.read(name),
        write: (name, text) => step(`write ${name}`, () => notes.write(name, text)),
        claim: (name, text) => step(`claim ${name}`, () => notes.claim!(name, text)),
      },
      open: async (shard) => {
        const opened = await storage.open(shard)
        if (opened === undefined) return undefined
        try {
          this.opening(shard, host)
        } catch (error) {
          // The roster lists the process as the owner meanwhile.
          await this.after(FAILING_OPEN_MS)
          await opened.close()
          throw error
        }
        const { journal, rows } = opened
        return {
          ...opened,
          journal: Object.create(journal, {
            sync: { value: () => step(`sync ${shard}`, () => journal.sync()) },
            drop: { value: (through: number) => step(`drop ${shard}`, () => journal.drop(through)) },
          }),
          rows: { ...rows, write: (writes, sync) => step(`rows ${shard}`, () => rows.write(writes, sync)) },
          close: () => opened.close(),
        }
      },
    }
  }
}
