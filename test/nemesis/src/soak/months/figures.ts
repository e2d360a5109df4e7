/** The figures of a run, their bounds, and the verdict. */
import { MB, median } from '../../numbers.js'
import type { StorageKind } from './storages.js'
import { RATES } from './visitors.js'

export interface Sample {
  readonly day: number
  readonly kind: StorageKind
  readonly shards: number
  readonly tombstones: number
  /** The heap and the buffers of the process, which runs both regions. */
  readonly memoryBytes: number
  readonly storedBytes: number
  readonly idleBytesPerSecond: number
  /** The bytes that the day's start has read from the database. */
  readonly startBytes: number
  readonly startCpuMs: number
}

const KB = 1024

export interface Figure {
  readonly name: Exclude<keyof Sample, 'day' | 'kind' | 'shards'>
  readonly title: string
  readonly unit: number
  /** A rise of this much is noise. */
  readonly noise: number
  /** The most that is allowed, given the number of tombstones, and the first sample as the fixed cost. */
  readonly bound: (tombstones: number, first: Sample) => number
}

const TOMBSTONE_BYTES = { directory: 400, postgres: 1_000, redis: 600 }
/**
 * Storage varies by this much without growing. The journal holds 130 kB on a day with visitors and 20 kB or more on
 * another, and LevelDB keeps a few outdated tables. In a short run, that is more than all tombstones take.
 */
const STORAGE_SWING_BYTES = MB / 4

export const FIGURES: readonly Figure[] = [
  { name: 'tombstones', title: 'tombstones', unit: 1, noise: 0, bound: (count) => count },
  // Compiled code grows, too.
  {
    name: 'memoryBytes',
    title: 'memory, MB',
    unit: MB,
    noise: 0,
    bound: (count, first) => first.memoryBytes + 2 * 100 * count + 8 * MB,
  },
  {
    name: 'storedBytes',
    title: 'storage, MB',
    unit: MB,
    noise: STORAGE_SWING_BYTES,
    bound: (count, first) => first.storedBytes + STORAGE_SWING_BYTES + TOMBSTONE_BYTES[first.kind] * count,
  },
  { name: 'idleBytesPerSecond', title: 'idle reads, kB/s', unit: KB, noise: KB, bound: () => 5 * KB },
  {
    name: 'startBytes',
    title: 'reads of a start, kB',
    unit: KB,
    noise: 32 * KB,
    bound: (count, first) => first.startBytes + 170 * count,
  },
  {
    name: 'startCpuMs',
    title: 'CPU of a start, ms',
    unit: 1,
    noise: 100,
    bound: (_, first) => 2 * first.startCpuMs + 100,
  },
]

/** The last quarter of a run may exceed the one before it by this factor. Linear growth gives up to 1.4. */
const MAX_RISE = 1.1

/** Returns a sentence for each figure of one region that has not levelled off, or exceeds its bound. */
export const violationsIn = (samples: readonly Sample[], lifetimeDays: number): string[] => {
  const first = samples[0]!
  // The number of tombstones stops growing after two lifetimes. Until then, each day adds up to two for each end, one
  // for each login with an identity provider's `sid`, and one in each shard for each logout of a subject.
  // A day's tombstones are garbage-collected at the next deploy.
  const tombstones = (lifetimeDays + 1) * (2 * RATES.ends + RATES.loginsWithSid + first.shards * RATES.subjectLogouts)
  return FIGURES.flatMap(({ name, title, unit, noise, bound }) => {
    const values = samples.map((sample) => sample[name])
    const [earlier, last] = [median(values.slice(-6, -3)), median(values.slice(-3))]
    const allowed = bound(tombstones, first)
    const text = (problem: string, other: number) =>
      `${first.kind}: ${title} is ${(last / unit).toFixed(1)}, ${problem} ${(other / unit).toFixed(1)}`
    if (last > allowed) return text('but its bound is', allowed)
    return last > MAX_RISE * earlier + noise ? text('and has risen from', earlier) : []
  })
}
