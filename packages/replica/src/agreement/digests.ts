/**
 * Anti-entropy: finds and repairs records that differ between two regions, whatever the cause (ADR 14).
 *
 * Every heartbeat carries a sum over the versions of all records. If the sums differ, the regions exchange sums over
 * ranges of keys, descend into the ranges that differ, list the versions in the smallest ones, and exchange the records
 * that still differ after a short delay. A background scrub also reads all records to find corrupt ones.
 */
import { createHash } from 'node:crypto'
import type { Clock, SessionKey, Timer } from '@sojourn/core/internal'
import { invisibleEverywhereAt, recordVersion, SojournError, sleep } from '@sojourn/core/internal'
import { RANGE_BITS, type RecordStore } from '@sojourn/store'
import { DIGEST_SLICES, type Digest, type Records, type Versions, type Want } from '@sojourn/wire'
import type { Peer } from '../peering/handshake.js'
import { scanRecords } from '../record-scan.js'

/** Each step splits a differing range into eight. Larger steps would send more sums, and longer lists at the end. */
const STEP_BITS = 3
/** The length of the key prefix of the smallest ranges, in bits. */
const MAX_BITS = RANGE_BITS + 3 * STEP_BITS
/** A range with at most this many records is listed instead of split further. */
const FEW_RECORDS = 8
/**
 * The maximum number of ranges or records in a message. The next comparison finds any differences that were left out.
 */
const MAX_PARTS = 2_048
/** The approximate size of a range with its sums. A key with its version is smaller. */
const PART_BYTES = 40
/**
 * The scrub reads one slice of the records (the keys with one first byte) per this many intervals, to find corruption
 * before a record is needed.
 */
const INTERVALS_PER_SLICE = 5
/** Differing records are checked again after this delay, because most are merely in flight. */
const RECHECK_MS = 500
/** A record that is due for its purge within this time may already be due at the peer. */
const DUE_SOON_MS = 5_000
/** The longest pause between repairs of one record. */
const MAX_PAUSE_MS = 60_000
/** The maximum number of repairs that are remembered for each peer. */
const MAX_REPAIRS = 4_096

export interface DigestsOptions {
  readonly store: RecordStore
  readonly clock: Clock
  /** The interval between comparisons with a peer that differs. */
  readonly intervalMs: number
  readonly targetFrameBytes: number
  readonly region: string
  /** Returns the sequence through which a peer has acknowledged our feed, or undefined if it is not linked. */
  readonly ackedBy: (peer: Peer) => number | undefined
  /** Sends our records of these keys, and requests those of the peer. */
  readonly repair: (keys: readonly SessionKey[]) => AsyncIterable<Want | Records>
  readonly onError: (error: unknown) => void
}

type KeyVersion = { readonly key: SessionKey; readonly version: string }

/** The state of the comparison with one peer. */
interface Comparison {
  /**
   * The ranges that differed in the previous comparison. Some commits are always in flight, so a range is examined only
   * if it differs twice.
   */
  suspects: ReadonlySet<number>
  /** The time on the monotonic clock when sums were last sent. */
  sentAt: number
  /**
   * Recent repairs. A key may keep differing, for example if one side refuses its record, so the pause between its
   * repairs doubles each time.
   */
  readonly repairs: Map<SessionKey, { readonly at: number; readonly pauseMs: number }>
}

/** Runs the comparisons with all peers, and the background scrub. */
export class Digests {
  readonly #options: DigestsOptions
  readonly #comparisons = new WeakMap<Peer, Comparison>()
  #nextSlice = 0
  /**
   * Counts truncated messages. Each starts at a different offset, so that unrepairable records cannot starve others.
   */
  #truncations = 0
  #timer: Timer | undefined
  #closed = false

  constructor(options: DigestsOptions) {
    this.#options = options
  }

  start(): void {
    if (this.#closed) return
    this.#timer = this.#options.clock.after(INTERVALS_PER_SLICE * this.#options.intervalMs, () => {
      const slice = this.#nextSlice
      this.#nextSlice = (slice + 1) % DIGEST_SLICES
      this.#scrub(slice)
        .catch((error: unknown) => this.#options.onError(error))
        .then(() => this.start())
    })
  }

  /** Reads a slice of the records, which makes the store report any corrupt ones. */
  async #scrub(slice: number): Promise<void> {
    for await (const _ of scanRecords({ ...this.#options, isOver: () => this.#closed }, slice)) {
      // Reading a record verifies its checksum.
    }
  }

  /** The sum over all records, sent in heartbeats. */
  get sum(): string {
    const { high, low } = this.#options.store.index.sum
    return hexOf(high, low)
  }

  #comparisonWith(peer: Peer): Comparison {
    let comparison = this.#comparisons.get(peer)
    if (comparison === undefined) {
      comparison = { suspects: new Set(), sentAt: Number.NEGATIVE_INFINITY, repairs: new Map() }
      this.#comparisons.set(peer, comparison)
    }
    return comparison
  }

  /**
   * Handles the sum in the heartbeat of a peer that has caught up. Returns the first message of a comparison if one is
   * due. Only the region whose name sorts first starts comparisons.
   */
  receivedSum(peer: Peer, sum: string): Digest | undefined {
    const { region, clock, intervalMs } = this.#options
    if (sum === this.sum || peer.region < region) return undefined
    const comparison = this.#comparisonWith(peer)
    const now = clock.monotonic()
    if (now - comparison.sentAt < intervalMs) return undefined
    comparison.sentAt = now
    return this.topLevelDigest(false)
  }

  async scrubAll(): Promise<void> {
    for (let slice = 0; slice < DIGEST_SLICES && !this.#closed; slice++) await this.#scrub(slice)
  }

  /**
   * Returns the sums of all top-level ranges.
   * @param isSure makes the peer examine differences at once, without waiting to see them twice
   */
  topLevelDigest(isSure: boolean): Digest {
    const sums = encodeSums(this.#options.store.index.rangeSums)
    return { type: 'digest', bits: RANGE_BITS, above: 0, ranges: [], sums, isSure }
  }

  /**
   * Compares a peer's sums with ours, and descends into ranges that differ. In the message, `bits` is the prefix length
   * of the summed ranges, and `above` that of their parents (0 at the top level). @throws FRAME_INVALID
   */
  compareDigest(peer: Peer, digest: Digest): Digest | Versions | undefined {
    const { store } = this.#options
    const { bits, above, ranges } = digest
    checkDigest(digest)
    const ours = above === 0 ? store.index.rangeSums : store.index.sumsBelow(ranges, above, bits)
    const theirs = decodeSums(digest.sums)
    const children = 2 ** (bits - above)
    const differing: number[] = []
    for (let at = 0; at < ours.length; at++)
      if (ours[at] !== theirs[at])
        differing.push(above === 0 ? at : ranges[Math.floor(at / children)]! * children + (at % children))
    const isTopLevel = above === 0 && !digest.isSure
    return this.#descend(isTopLevel ? this.#differingTwice(peer, differing) : differing, bits)
  }

  #differingTwice(peer: Peer, differing: readonly number[]): number[] {
    const comparison = this.#comparisonWith(peer)
    const confirmed = differing.filter((range) => comparison.suspects.has(range))
    comparison.suspects = new Set(differing)
    return confirmed
  }

  #descend(ranges: readonly number[], bits: number): Digest | Versions | undefined {
    const { store } = this.#options
    if (ranges.length === 0) return undefined
    const examinedRanges = this.#truncate(ranges)
    if (bits >= MAX_BITS || store.index.size / 2 ** bits <= FEW_RECORDS) return this.#listVersions(examinedRanges, bits)
    const childBits = bits + STEP_BITS
    const sums = encodeSums(store.index.sumsBelow(examinedRanges, bits, childBits))
    return { type: 'digest', bits: childBits, above: bits, ranges: examinedRanges, sums, isSure: true }
  }

  /** The maximum number of ranges or records in a message. */
  get #maxParts(): number {
    return Math.max(1, Math.min(MAX_PARTS, Math.floor(this.#options.targetFrameBytes / PART_BYTES)))
  }

  #truncate(ranges: readonly number[]): readonly number[] {
    const maxParts = this.#maxParts
    if (ranges.length <= maxParts) return ranges
    const start = (this.#truncations++ * maxParts) % ranges.length
    return [...ranges.slice(start), ...ranges.slice(0, start)].slice(0, maxParts)
  }

  /** Lists the versions of our records for as many whole ranges as fit into a message. */
  #listVersions(ranges: readonly number[], bits: number): Versions {
    const byRange = new Map<number, KeyVersion[]>(ranges.map((range) => [range, []]))
    for (const { key, high, low } of this.#options.store.index.versionsIn(new Set(ranges), bits))
      byRange.get(rangeOf(key, bits))!.push({ key, version: hexOf(high, low) })
    const maxParts = this.#maxParts
    const listed: { ranges: number[]; versions: KeyVersion[] } = { ranges: [], versions: [] }
    for (const [range, versions] of byRange) {
      if (listed.versions.length >= maxParts) break
      listed.ranges.push(range)
      listed.versions.push(...versions)
    }
    return { type: 'versions', bits, ...listed }
  }

  /**
   * Compares a peer's list of versions with ours, and exchanges the records that still differ after a delay.
   * @throws FRAME_INVALID
   */
  async compareVersions(
    peer: Peer,
    { bits, ranges, versions }: Versions,
  ): Promise<AsyncIterable<Want | Records> | undefined> {
    const { store, clock, ackedBy, repair } = this.#options
    checkRanges(bits, ranges)
    const theirs = new Map(versions.map(({ key, version }) => [key, version]))
    const ours = this.#versionsOf(ranges, bits)
    const differing = [...new Set([...ours.keys(), ...theirs.keys()])].filter(
      // Our clock may be a little ahead, so a record that is due here may only seem to differ.
      (key) => ours.get(key) !== theirs.get(key) && !store.index.isDue(key),
    )
    if (differing.length === 0) return undefined
    const ackedBefore = ackedBy(peer) ?? 0
    await sleep(clock, RECHECK_MS)
    const ackedAfter = ackedBy(peer)
    if (this.#closed || ackedAfter === undefined) return undefined
    const oursAfterDelay = this.#versionsOf(ranges, bits)
    const keysToRepair: SessionKey[] = []
    for (const key of differing) {
      if (oursAfterDelay.get(key) !== ours.get(key) || (await this.#isTransient(key, ackedBefore, ackedAfter))) continue
      if (this.#mayRepair(peer, key)) keysToRepair.push(key)
    }
    return keysToRepair.length > 0 ? repair(keysToRepair) : undefined
  }

  #versionsOf(ranges: readonly number[], bits: number): Map<SessionKey, string> {
    const versions = this.#options.store.index.versionsIn(new Set(ranges), bits)
    return new Map(versions.map(({ key, high, low }) => [key, hexOf(high, low)]))
  }

  /** Returns true if a record differed only because it was in flight, or because it is about to be purged. */
  async #isTransient(key: SessionKey, ackedBefore: number, ackedAfter: number): Promise<boolean> {
    const { store, clock } = this.#options
    if (store.index.isDue(key)) return true
    const reading = await store.journaled(key)
    if (reading.state !== 'held') return false
    const wasInFlight = reading.sequence > ackedBefore && reading.sequence <= ackedAfter
    return wasInFlight || invisibleEverywhereAt(reading.record) <= clock.now() + DUE_SOON_MS
  }

  #mayRepair(peer: Peer, key: SessionKey): boolean {
    const { repairs } = this.#comparisonWith(peer)
    const now = this.#options.clock.monotonic()
    const last = repairs.get(key)
    if (last && now < last.at + last.pauseMs) return false
    const pauseMs = Math.min(2 * (last?.pauseMs ?? this.#options.intervalMs), MAX_PAUSE_MS)
    // Reinsert the key, so that the map stays ordered from oldest to newest repair.
    repairs.delete(key)
    repairs.set(key, { at: now, pauseMs })
    for (const oldest of repairs.keys()) {
      if (repairs.size <= MAX_REPAIRS) break
      repairs.delete(oldest)
    }
    return true
  }

  /**
   * Lists the versions in a slice, for tools that compare regions.
   * @param asOf excludes records that are due by this time, because one side may have purged them already
   */
  async versions(slice: number, asOf: number): Promise<KeyVersion[]> {
    const out: KeyVersion[] = []
    for await (const [key, reading] of scanRecords(this.#options, slice & 0xff))
      if (reading.state === 'held' && invisibleEverywhereAt(reading.record) > asOf)
        out.push({ key, version: recordVersion(reading.record) })
    return out
  }

  async digestOf(slice: number, asOf: number): Promise<{ readonly records: number; readonly digest: string }> {
    const versions = await this.versions(slice, asOf)
    const sum = createHash('sha256')
    for (const { key, version } of versions) sum.update(`${key} ${version}\n`)
    return { records: versions.length, digest: sum.digest('hex') }
  }

  close(): void {
    this.#closed = true
    this.#timer?.cancel()
  }
}

const hexOf = (high: number, low: number): string =>
  high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0')

const rangeOf = (key: SessionKey, bits: number): number => Number.parseInt(key.slice(0, 8), 16) >>> (32 - bits)

const encodeSums = (sums: Uint32Array): Uint8Array => {
  const out = Buffer.allocUnsafe(4 * sums.length)
  for (const [at, sum] of sums.entries()) out.writeUInt32LE(sum, 4 * at)
  return out
}

const decodeSums = (bytes: Uint8Array): Uint32Array => {
  const from = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return Uint32Array.from({ length: bytes.length / 4 }, (_, at) => from.readUInt32LE(4 * at))
}

const invalidDigest = (reason: string): SojournError =>
  new SojournError('FRAME_INVALID', `a digest is invalid: ${reason}`)

const checkRanges = (bits: number, ranges: readonly number[]): void => {
  if (bits < RANGE_BITS || bits > MAX_BITS) throw invalidDigest('its ranges have another size')
  if (ranges.some((range) => range >= 2 ** bits)) throw invalidDigest('it names an unknown range')
}

const checkDigest = ({ bits, above, ranges, sums }: Digest): void => {
  const isTopLevel = bits === RANGE_BITS && above === 0 && ranges.length === 0
  if (!isTopLevel) {
    checkRanges(above, ranges)
    if (bits !== above + STEP_BITS || bits > MAX_BITS) throw invalidDigest('its ranges have another size')
  }
  const expected = isTopLevel ? 2 ** RANGE_BITS : ranges.length * 2 ** STEP_BITS
  if (sums.length !== 4 * expected) throw invalidDigest('its sums and ranges differ in number')
}
