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
interface PassResult {
  readonly records: { readonly [region: string]: number }
  readonly differing: ReadonlyMap<string, Versions>
}

export interface CompareOptions {
  /** How long to keep comparing while there are differences, because changes may still be in flight. */
  readonly waitMs: number
  /** True to let each region repair its records from its peers before the comparison. */
  readonly repair: boolean
  readonly clock: Clock
  readonly pause: (ms: number) => Promise<void>
}

const PASS_INTERVAL_MS = 500
/** One pass compares the records of at most this many differing slices. */
const MAX_SLICES_PER_PASS = 64

const compareOnce = async (regions: readonly RegionTarget[], progress: Progress): Promise<PassResult> => {
  const [firstRegion, ...rest] = regions
  // The first region picks the time `asOf`, so that all regions judge expiry by the same clock.
  const reference = await firstRegion!.client.ask('digests', {})
  const others = await Promise.all(rest.map(({ client }) => client.ask('digests', { asOf: reference.asOf })))
  const answers = [reference, ...others]
  const records = Object.fromEntries(
    regions.map(({ region }, index) => [region, answers[index]!.slices.reduce((sum, slice) => sum + slice.records, 0)]),
  )
  const differingSlices = reference.slices.flatMap(({ digest }, slice) =>
    answers.some((digests) => digests.slices[slice]?.digest !== digest) ? [slice] : [],
  )
  const differing = new Map<string, Map<string, string>>()
  const selectedSlices = differingSlices.slice(0, MAX_SLICES_PER_PASS)
  for (const [index, slice] of selectedSlices.entries()) {
    if (selectedSlices.length > 1)
      progress.report(() => `comparing each record of ${index + 1} of ${selectedSlices.length} parts that differ`)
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

/**
 * Compares the regions until they agree or `waitMs` has passed. The versions of a record that is being written change
 * from pass to pass. A record counts as different only if its versions are the same in the first and the last pass.
 * @param reports all regions; `why` is set for those that did not answer
 */
export const compareRegions = async (
  regions: readonly RegionTarget[],
  reports: readonly { readonly region: string; readonly why?: string | undefined }[],
  { waitMs, repair, clock, pause }: CompareOptions,
  progress: Progress,
): Promise<AdminAnswer<'verify'>> => {
  if (repair) {
    progress.report(() => `${regions.length} regions compare all keys with their peers`)
    await Promise.all(regions.map(({ client }) => client.ask('repair', {})))
  }
  const deadline = clock.monotonic() + waitMs
  let lastPass = await compareOnce(regions, progress)
  const firstPass = lastPass
  while (lastPass.differing.size > 0 && clock.monotonic() < deadline) {
    progress.report(() => {
      const secondsLeft = Math.ceil((deadline - clock.monotonic()) / 1_000)
      return `${differingText(lastPass.differing.size)}; looking again for ${secondsLeft} s`
    })
    await pause(PASS_INTERVAL_MS)
    lastPass = await compareOnce(regions, progress)
  }
  // A single pass cannot tell which records are still changing, so all of them count as different.
  const differ = [...lastPass.differing].filter(([key, versions]) =>
    haveSameVersions(versions, firstPass.differing.get(key)),
  )
  const absent = reports.flatMap(({ region, why }) => (why === undefined ? [] : [[region, why] as const]))
  return {
    agree: differ.length === 0,
    complete: absent.length === 0,
    records: lastPass.records,
    differ: differ.map(([key, versions]) => ({ key, versions: Object.fromEntries(versions) })),
    moving: lastPass.differing.size - differ.length,
    absent: Object.fromEntries(absent),
  }
}

export const differingText = (records: number): string =>
  records === 1 ? '1 record differs' : `${records} records differ`
