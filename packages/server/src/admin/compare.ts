/**
 * Checks that regions hold the same records, for `sojourn verify` and the console.
 *
 * The key space is divided into slices. Each region reports a digest per slice, and only slices whose digests differ
 * are compared record by record. Writes in flight also cause differences, so the comparison is repeated until none are
 * left or the time is up.
 */
import type { Clock } from '@sojourn/core/internal'
import type { AdminAnswer } from '@sojourn/wire'
import type { AdminClient } from './client.js'

interface Progress {
  report(text: () => string): void
}

export interface RegionTarget {
  readonly region: string
  readonly client: Pick<AdminClient, 'ask'>
}

/** The versions of one record, by region. A region that lacks the record has no entry. */
type Versions = ReadonlyMap<string, string>

/** The result of one pass: the number of records in each region, and the records that differ. */
interface Pass {
  readonly records: { readonly [region: string]: number }
  readonly differing: ReadonlyMap<string, Versions>
}

export interface CompareOptions {
  /** How long to keep comparing while there are differences, because changes may still be in flight. */
  readonly waitMs: number
  readonly repair: boolean
  readonly clock: Clock
  readonly pause: (ms: number) => Promise<void>
}

const PAUSE_MS = 500
/** One pass compares the records of at most this many differing slices. */
const MAX_SLICES = 64

const compareOnce = async (regions: readonly RegionTarget[], progress: Progress): Promise<Pass> => {
  const [first, ...rest] = regions
  const reference = await first!.client.ask('digests', {})
  const others = await Promise.all(rest.map(({ client }) => client.ask('digests', { asOf: reference.asOf })))
  const all = [reference, ...others]
  const records = Object.fromEntries(
    regions.map(({ region }, index) => [region, all[index]!.slices.reduce((sum, slice) => sum + slice.records, 0)]),
  )
  const slices = reference.slices.flatMap(({ digest }, slice) =>
    all.some((each) => each.slices[slice]?.digest !== digest) ? [slice] : [],
  )
  const differing = new Map<string, Map<string, string>>()
  const selected = slices.slice(0, MAX_SLICES)
  for (const [index, slice] of selected.entries()) {
    if (selected.length > 1)
      progress.report(() => `comparing each record of ${index + 1} of ${selected.length} parts that differ`)
    const versionsByKey = new Map<string, Map<string, string>>()
    await Promise.all(
      regions.map(async ({ region, client }) => {
        const { versions } = await client.ask('versions', { slice, asOf: reference.asOf })
        for (const { key, version } of versions)
          versionsByKey.set(key, (versionsByKey.get(key) ?? new Map()).set(region, version))
      }),
    )
    for (const [key, versions] of versionsByKey)
      if (versions.size < regions.length || new Set(versions.values()).size > 1) differing.set(key, versions)
  }
  return { records, differing }
}

const haveSameVersions = (a: Versions, b: Versions | undefined): boolean =>
  a.size === b?.size && [...a].every(([region, version]) => b.get(region) === version)

/** The records that stayed different, the number that are still changing (`moving`), and each region's total. */
interface Comparison {
  readonly differ: readonly (readonly [key: string, versions: Versions])[]
  readonly moving: number
  readonly records: Pass['records']
}

/**
 * Compares the regions until they agree or `waitMs` has passed. A record that is being written has other versions in
 * each pass. One that differs in the same way in the first and last pass is a real difference.
 */
export const compareRegions = async (
  regions: readonly RegionTarget[],
  options: CompareOptions,
  progress: Progress,
): Promise<Comparison> => {
  const { waitMs, repair, clock, pause } = options
  if (repair) {
    progress.report(() => `${regions.length} regions compare all keys with their peers`)
    await Promise.all(regions.map(({ client }) => client.ask('repair', {})))
  }
  const deadline = clock.monotonic() + waitMs
  let last = await compareOnce(regions, progress)
  const first = last
  while (last.differing.size > 0 && clock.monotonic() < deadline) {
    progress.report(() => {
      const secondsLeft = Math.ceil((deadline - clock.monotonic()) / 1_000)
      return `${differingText(last.differing.size)}; looking again for ${secondsLeft} s`
    })
    await pause(PAUSE_MS)
    last = await compareOnce(regions, progress)
  }
  const stuck = [...last.differing].filter(
    ([key, versions]) => last !== first && haveSameVersions(versions, first.differing.get(key)),
  )
  // A single comparison cannot tell which records are still changing.
  const differ = last === first ? [...last.differing] : stuck
  return { differ, moving: last.differing.size - differ.length, records: last.records }
}

export const differingText = (records: number): string =>
  records === 1 ? '1 record differs' : `${records} records differ`

/** Builds the response of `verify`. @param reports all regions; `why` is set for those that did not answer */
export const toVerifyAnswer = (
  { differ, moving, records }: Comparison,
  reports: readonly { readonly region: string; readonly why?: string | undefined }[],
): AdminAnswer<'verify'> => {
  const absent = reports.flatMap(({ region, why }) => (why === undefined ? [] : [[region, why] as const]))
  return {
    agree: differ.length === 0,
    complete: absent.length === 0,
    records,
    differ: differ.map(([key, versions]) => ({ key, versions: Object.fromEntries(versions) })),
    moving,
    absent: Object.fromEntries(absent),
  }
}
