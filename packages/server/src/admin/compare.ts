/**
 * Checks that regions hold the same records, for `sojourn verify` and the console.
 *
 * The key space is divided into slices. Each region reports a digest per slice, and the slices whose digests differ are
 * compared record by record. Under load, some writes are always in flight, so the regions are never equal as a whole.
 * Each record is therefore proved separately: one that differs is a *suspect*, and is read again until all
 * regions have shown the same version of it, or the time is up.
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

/** A record that differed when it was first read. */
interface Suspect {
  /** Its versions at each reading that found a change, the latest last. */
  readonly readings: Versions[]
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
/** No further slice is read while this many records are suspects. */
const MAX_SUSPECTS = 20_000
/** The readings that are kept of each suspect. They cover a lag of at least eight seconds. */
const MAX_READINGS = 16

const haveSameVersions = (a: Versions, b: Versions): boolean =>
  a.size === b.size && [...a].every(([region, version]) => b.get(region) === version)

class Comparison {
  readonly #regions: readonly RegionTarget[]
  readonly #options: CompareOptions
  readonly #progress: Progress
  /** The suspects, by slice and key. */
  readonly #suspects = new Map<number, Map<string, Suspect>>()
  /** For each region, the number of records in each slice when that was last read. */
  #counts: number[][] = []
  /** The offset of the first region's clock from our monotonic one. All regions judge expiry by that clock. */
  #clockOffset = 0

  constructor(regions: readonly RegionTarget[], options: CompareOptions, progress: Progress) {
    this.#regions = regions
    this.#options = options
    this.#progress = progress
  }

  get suspects(): [key: string, Suspect][] {
    return [...this.#suspects.values()].flatMap((byKey) => [...byKey])
  }

  get #suspectCount(): number {
    return [...this.#suspects.values()].reduce((sum, { size }) => sum + size, 0)
  }

  get records(): { [region: string]: number } {
    const totalOf = (index: number) => this.#counts[index]!.reduce((sum, count) => sum + count, 0)
    return Object.fromEntries(this.#regions.map(({ region }, index) => [region, totalOf(index)]))
  }

  /** Compares all slices. Returns the number of those that it had to leave out, because too many records differ. */
  async run(): Promise<number> {
    const slices = await this.#differingSlices()
    for (const [index, slice] of slices.entries()) {
      if (this.#suspectCount >= MAX_SUSPECTS) {
        await this.#awaitSuspects()
        if (this.#suspectCount > MAX_SUSPECTS / 2) return slices.length - index
      }
      if (slices.length > 1)
        this.#progress.report(() => `comparing each record of ${index + 1} of ${slices.length} slices that differ`)
      const suspects = new Map<string, Suspect>()
      for (const [key, versions] of await this.#read(slice))
        if (!this.#haveCommonVersion([versions])) suspects.set(key, { readings: [versions] })
      this.#suspects.set(slice, suspects)
    }
    await this.#awaitSuspects()
    return 0
  }

  async #differingSlices(): Promise<number[]> {
    const [first, ...rest] = this.#regions
    const askedAt = this.#options.clock.monotonic()
    const reference = await first!.client.ask('digests', {})
    const others = await Promise.all(rest.map(({ client }) => client.ask('digests', { asOf: reference.asOf })))
    this.#clockOffset = reference.asOf - askedAt
    this.#counts = [reference, ...others].map(({ slices }) => slices.map(({ records }) => records))
    return reference.slices.flatMap(({ digest }, slice) =>
      others.some(({ slices }) => slices[slice]?.digest !== digest) ? [slice] : [],
    )
  }

  /** Returns the versions of each record in a slice. */
  async #read(slice: number): Promise<ReadonlyMap<string, Versions>> {
    const asOf = Math.round(this.#options.clock.monotonic() + this.#clockOffset)
    const answers = await Promise.all(this.#regions.map(({ client }) => client.ask('versions', { slice, asOf })))
    const byKey = new Map<string, Map<string, string>>()
    for (const [index, { region }] of this.#regions.entries()) {
      const { versions } = answers[index]!
      this.#counts[index]![slice] = versions.length
      for (const { key, version } of versions) byKey.getOrInsertComputed(key, () => new Map()).set(region, version)
    }
    return byKey
  }

  /** True if all regions have shown the same version of a record, although perhaps in different readings. */
  #haveCommonVersion(readings: readonly Versions[]): boolean {
    return [...readings.at(-1)!.values()].some((version) =>
      this.#regions.every(({ region }) => readings.some((reading) => reading.get(region) === version)),
    )
  }

  /** Reads the suspects again until none is left, or each has had `waitMs` for its writes to arrive. */
  async #awaitSuspects(): Promise<void> {
    const { clock, waitMs, pause } = this.#options
    const deadline = clock.monotonic() + waitMs
    for (let isLastPass = false; !isLastPass && this.#suspectCount > 0;) {
      const leftMs = Math.max(0, deadline - clock.monotonic())
      this.#progress.report(
        () => `${differingText(this.#suspectCount)}; looking again for ${Math.ceil(leftMs / 1_000)} s`,
      )
      await pause(Math.min(leftMs, PASS_INTERVAL_MS))
      isLastPass = leftMs <= PASS_INTERVAL_MS
      for (const [slice, suspects] of this.#suspects)
        if (suspects.size > 0) this.#review(suspects, await this.#read(slice))
    }
  }

  /** Adds a reading to the suspects of a slice, and clears those that are proved, or that no region has any more. */
  #review(suspects: Map<string, Suspect>, current: ReadonlyMap<string, Versions>): void {
    for (const [key, { readings }] of suspects) {
      const versions = current.get(key)
      if (versions && !haveSameVersions(versions, readings.at(-1)!)) readings.push(versions)
      if (versions === undefined || this.#haveCommonVersion(readings)) suspects.delete(key)
      else if (readings.length > MAX_READINGS) readings.shift()
    }
  }
}

/**
 * Compares the regions. A suspect that never changed differs. One that did may only be busy, so it makes the result
 * incomplete.
 * @param reports all regions; `why` is set for those that did not answer
 */
export const compareRegions = async (
  regions: readonly RegionTarget[],
  reports: readonly { readonly region: string; readonly why?: string | undefined }[],
  options: CompareOptions,
  progress: Progress,
): Promise<AdminAnswer<'verify'>> => {
  if (options.repair) {
    progress.report(() => `${regions.length} regions compare all keys with their peers`)
    await Promise.all(regions.map(({ client }) => client.ask('repair', {})))
  }
  const comparison = new Comparison(regions, options, progress)
  const unexamined = await comparison.run()
  const { suspects, records } = comparison
  const differ = suspects.filter(([, { readings }]) => readings.length === 1)
  const movingKeys = suspects.flatMap(([key, { readings }]) => (readings.length > 1 ? key : []))
  const absent = reports.flatMap(({ region, why }) => (why === undefined ? [] : [[region, why] as const]))
  return {
    agree: suspects.length === 0,
    complete: absent.length === 0 && movingKeys.length === 0 && unexamined === 0,
    records,
    differ: differ.map(([key, { readings }]) => ({ key, versions: Object.fromEntries(readings[0]!) })),
    moving: movingKeys.length,
    ...(movingKeys.length > 0 && { movingKeys }),
    ...(unexamined > 0 && { unexamined }),
    absent: Object.fromEntries(absent),
  }
}

export const differingText = (records: number): string =>
  records === 1 ? '1 record differs' : `${records} records differ`
