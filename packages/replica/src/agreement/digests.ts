/**
 * Anti-entropy: finds and repairs records that differ between two regions, whatever the cause. It works like a
 * Merkle tree whose nodes are *ranges*: all keys that share their first `bits` bits.
 * 1. Every heartbeat carries the *root digest*, the sum of the version hashes of all records.
 * 2. If the digests differ, the regions take turns to send the digests of the subranges of each differing range.
 * 3. For a small range, one region lists the version of each record instead.
 * 4. The other waits until the commits that were in flight have arrived, and exchanges the records that still differ.
 *
 * Regions compare only while their link is in sync. Behind a backlog, every record in it would look damaged.
 *
 * Digests cost a few additions for each commit. Comparing a slice of the keys at intervals instead would read every
 * record, and take many minutes to find a difference.
 */
import { createHash } from 'node:crypto'
import type { SessionKey } from '@sojourn/core/internal'
import { asBuffer, invisibleEverywhereAt, recordVersion, SojournError, sleep, Task } from '@sojourn/core/internal'
import { RANGE_BITS, type VersionDigest } from '@sojourn/store'
import type { Digest, Versions } from '@sojourn/wire'
import type { ReplicaContext } from '../context.js'
import type { Peer, PeerLink } from '../peering/peer.js'
import type { ReplicationProgress } from '../peering/sync/replication-progress.js'
import { scanRecords } from '../record-scan.js'

/** Each step splits a differing range into eight. Larger steps would send more digests, and longer lists at the end. */
export const STEP_BITS = 3
/** The length of the key prefix of the smallest ranges, in bits. */
const MAX_BITS = RANGE_BITS + 3 * STEP_BITS
/** A range with at most this many records is listed instead of split further. */
export const MAX_LISTED_RECORDS = 8
/** The maximum number of ranges or records in a message. The next comparison finds the remaining differences. */
const MAX_ENTRIES_PER_MESSAGE = 2_048
/** The approximate size of a range with its digests. A key with its version is smaller. */
const ENTRY_BYTES = 40
/** Differing records are checked again after this delay, because most are merely in flight. */
const RECHECK_MS = 500
/** A record that becomes purgeable within this time may already be purgeable by the peer's clock. */
const PURGE_MARGIN_MS = 5_000
const MAX_REPAIR_BACKOFF_MS = 60_000
const MAX_REMEMBERED_REPAIRS = 4_096

interface DigestsContext extends ReplicaContext {
  readonly progress: ReplicationProgress
}

type KeyVersion = { readonly key: SessionKey; readonly version: string }

/** The state of the comparison with one peer. */
interface Comparison {
  /** The ranges that differed last time. Commits are always in flight, so a range is examined if it differs twice. */
  suspects: ReadonlySet<number>
  /** The time on the monotonic clock when digests were last sent. */
  sentAt: number
  /** Recent repairs. A key keeps differing if one side refuses its record, so the pause between repairs doubles. */
  readonly repairs: Map<SessionKey, { readonly at: number; readonly pauseMs: number }>
}

export class Digests {
  readonly #context: DigestsContext
  readonly #comparisons = new WeakMap<Peer, Comparison>()
  /** Each truncated message starts at another offset, so that unrepairable records cannot starve the others. */
  #truncationCount = 0
  readonly #task: Task

  constructor(context: DigestsContext) {
    this.#context = context
    this.#task = new Task(context.clock)
  }

  get rootDigest(): string {
    return versionText(this.#context.store.index.rootDigest)
  }

  #comparisonWith(peer: Peer): Comparison {
    return this.#comparisons.getOrInsertComputed(peer, () => ({
      suspects: new Set(),
      sentAt: Number.NEGATIVE_INFINITY,
      repairs: new Map(),
    }))
  }

  /**
   * Handles the root digest in the heartbeat of a peer that has caught up. Returns the first message of a comparison if
   * it is time for one. Only the region whose name sorts first starts comparisons.
   */
  receivedRootDigest(peer: Peer, rootDigest: string): Digest | undefined {
    const { settings, clock } = this.#context
    if (rootDigest === this.rootDigest || peer.region < settings.region) return undefined
    const comparison = this.#comparisonWith(peer)
    const now = clock.monotonic()
    if (now - comparison.sentAt < settings.digestIntervalMs) return undefined
    comparison.sentAt = now
    return this.topLevelDigest(false)
  }

  /** Returns the digests of all top-level ranges. Normally the peer examines a range only if it differs twice. */
  topLevelDigest(skipsConfirmation: boolean): Digest {
    const sums = encodeDigests(this.#context.store.index.rangeDigests)
    return { type: 'digest', bits: RANGE_BITS, above: 0, ranges: [], sums, isSure: skipsConfirmation }
  }

  /**
   * Compares a peer's digests with ours, and returns the next message for the ranges that differ. `bits` is the prefix
   * length of the compared ranges, and `parentBits` that of their parents in `ranges` (0 at the top level).
   * @throws FRAME_INVALID
   */
  compareDigest(peer: Peer, digest: Digest): Digest | Versions | undefined {
    const { store } = this.#context
    const { bits, above: parentBits, ranges } = digest
    checkDigest(digest)
    const ours = parentBits === 0 ? store.index.rangeDigests : store.index.digestsBelow(ranges, parentBits, bits)
    const theirs = decodeDigests(digest.sums)
    const childCount = 2 ** (bits - parentBits)
    const differing: number[] = []
    // The digests are of each parent's children, in order. A child's number is its parent's with more bits appended.
    for (let index = 0; index < ours.length; index++)
      if (ours[index] !== theirs[index])
        differing.push(
          parentBits === 0 ? index : ranges[Math.floor(index / childCount)]! * childCount + (index % childCount),
        )
    const isTopLevel = parentBits === 0 && !digest.isSure
    return this.#descend(isTopLevel ? this.#keepIfDifferingTwice(peer, differing) : differing, bits)
  }

  #keepIfDifferingTwice(peer: Peer, differing: readonly number[]): number[] {
    const comparison = this.#comparisonWith(peer)
    const confirmed = differing.filter((range) => comparison.suspects.has(range))
    comparison.suspects = new Set(differing)
    return confirmed
  }

  /** Returns the digests of the subranges, or the versions of the records if the ranges are small. */
  #descend(ranges: readonly number[], bits: number): Digest | Versions | undefined {
    const { store } = this.#context
    if (ranges.length === 0) return undefined
    const examinedRanges = this.#truncate(ranges)
    if (bits >= MAX_BITS || store.index.size / 2 ** bits <= MAX_LISTED_RECORDS)
      return this.#listVersions(examinedRanges, bits)
    const childBits = bits + STEP_BITS
    const sums = encodeDigests(store.index.digestsBelow(examinedRanges, bits, childBits))
    return { type: 'digest', bits: childBits, above: bits, ranges: examinedRanges, sums, isSure: true }
  }

  get #maxEntries(): number {
    const { targetFrameBytes } = this.#context.settings.limits
    return Math.max(1, Math.min(MAX_ENTRIES_PER_MESSAGE, Math.floor(targetFrameBytes / ENTRY_BYTES)))
  }

  #truncate(ranges: readonly number[]): readonly number[] {
    const maxEntries = this.#maxEntries
    if (ranges.length <= maxEntries) return ranges
    const start = (this.#truncationCount++ * maxEntries) % ranges.length
    return [...ranges.slice(start), ...ranges.slice(0, start)].slice(0, maxEntries)
  }

  /** Lists the versions of our records for as many whole ranges as fit into a message. */
  #listVersions(ranges: readonly number[], bits: number): Versions {
    const byRange = new Map<number, KeyVersion[]>(ranges.map((range) => [range, []]))
    for (const { key, ...version } of this.#context.store.index.versionsIn(new Set(ranges), bits))
      byRange.get(rangeOf(key, bits))!.push({ key, version: versionText(version) })
    const maxEntries = this.#maxEntries
    const listed: { ranges: number[]; versions: KeyVersion[] } = { ranges: [], versions: [] }
    for (const [range, versions] of byRange) {
      if (listed.versions.length >= maxEntries) break
      listed.ranges.push(range)
      listed.versions.push(...versions)
    }
    return { type: 'versions', bits, ...listed }
  }

  /**
   * Compares a peer's list of versions with ours, and returns the keys of the records that still differ after a delay.
   * @throws FRAME_INVALID
   */
  async compareVersions(peer: Peer, { bits, ranges, versions }: Versions): Promise<SessionKey[] | undefined> {
    const { store, progress } = this.#context
    checkRanges(bits, ranges)
    const theirs = new Map(versions.map(({ key, version }) => [key, version]))
    const ours = this.#versionsOf(ranges, bits)
    const differing = [...new Set([...ours.keys(), ...theirs.keys()])].filter(
      // Our clock may be a little ahead, so a record that is due for its purge here may only seem to differ.
      (key) => ours.get(key) !== theirs.get(key) && !store.index.isDue(key),
    )
    if (differing.length === 0) return undefined
    const acked = progress.ackedBy(peer.feed, store.actor)
    if (!(await this.#awaitCommitsOf(peer))) return undefined
    const oursAfterDelay = this.#versionsOf(ranges, bits)
    const keysToRepair: SessionKey[] = []
    for (const key of differing) {
      if (oursAfterDelay.get(key) !== ours.get(key) || (await this.#isTransient(key, acked))) continue
      if (this.#tryClaimRepair(peer, key)) keysToRepair.push(key)
    }
    return keysToRepair.length > 0 ? keysToRepair : undefined
  }

  /**
   * Waits until we have all commits that a peer has made so far, which its next heartbeat shows. Returns false if that
   * takes longer, or if the link is lost.
   */
  async #awaitCommitsOf(peer: Peer): Promise<boolean> {
    const { clock, settings } = this.#context
    const askedAt = clock.monotonic()
    for (let waitedMs = 0; waitedMs <= settings.heartbeatMs + RECHECK_MS; waitedMs += RECHECK_MS) {
      await sleep(clock, RECHECK_MS)
      const link = this.#linkTo(peer)
      if (this.#task.isClosed || link === undefined) return false
      if (link.peerHead.isCompleteAt(askedAt)) return true
    }
    return false
  }

  /** Returns the link on which a comparison began. Undefined if it has been closed or replaced since. */
  #linkTo(peer: Peer): PeerLink | undefined {
    const link = this.#context.links.get(peer.region)
    return link?.peer === peer ? link : undefined
  }

  #versionsOf(ranges: readonly number[], bits: number): Map<SessionKey, string> {
    const versions = this.#context.store.index.versionsIn(new Set(ranges), bits)
    return new Map(versions.map(({ key, ...version }) => [key, versionText(version)]))
  }

  /** Returns true if a record differed only because it was in flight, or because it is about to be purged. */
  async #isTransient(key: SessionKey, acked: number): Promise<boolean> {
    const { store, clock } = this.#context
    if (store.index.isDue(key)) return true
    const reading = await store.journaled(key)
    // `held` means that the record exists and is readable.
    if (reading.state !== 'held') return false
    const wasInFlight = reading.sequence > acked
    return wasInFlight || invisibleEverywhereAt(reading.record) <= clock.now() + PURGE_MARGIN_MS
  }

  /** Records a repair of the key and returns true, unless the backoff since its last repair is still running. */
  #tryClaimRepair(peer: Peer, key: SessionKey): boolean {
    const { repairs } = this.#comparisonWith(peer)
    const now = this.#context.clock.monotonic()
    const last = repairs.get(key)
    if (last && now < last.at + last.pauseMs) return false
    const pauseMs = Math.min(2 * (last?.pauseMs ?? this.#context.settings.digestIntervalMs), MAX_REPAIR_BACKOFF_MS)
    // Reinsert the key, so that the map stays ordered from oldest to newest repair.
    repairs.delete(key)
    repairs.set(key, { at: now, pauseMs })
    if (repairs.size > MAX_REMEMBERED_REPAIRS) repairs.delete(repairs.keys().next().value!)
    return true
  }

  /**
   * Lists the versions in a slice, or in all, for tools that compare regions.
   * @param asOf excludes records that are purgeable by this time, because one side may have purged them already
   */
  async versions(slice: number | undefined, asOf: number): Promise<KeyVersion[]> {
    const versions: KeyVersion[] = []
    for await (const [key, reading] of scanRecords(this.#context, slice === undefined ? slice : slice & 0xff))
      if (reading.state === 'held' && invisibleEverywhereAt(reading.record) > asOf)
        versions.push({ key, version: recordVersion(reading.record) })
    return versions
  }

  /** Returns one SHA-256 over the `versions` of a slice, for the same tools. It is not a `Digest` message. */
  async digestOf(
    slice: number | undefined,
    asOf: number,
  ): Promise<{ readonly records: number; readonly digest: string }> {
    const versions = await this.versions(slice, asOf)
    const sum = createHash('sha256')
    for (const { key, version } of versions) sum.update(`${key} ${version}\n`)
    return { records: versions.length, digest: sum.digest('hex') }
  }

  close(): void {
    void this.#task.close()
  }
}

/** Returns a version hash, or a sum of them, as messages carry it. */
export const versionText = ({ high, low }: VersionDigest): string =>
  high.toString(16).padStart(8, '0') + low.toString(16).padStart(8, '0')

/** Returns the number of a key's range: its first `bits` bits. */
export const rangeOf = (key: SessionKey, bits: number): number => Number.parseInt(key.slice(0, 8), 16) >>> (32 - bits)

export const encodeDigests = (sums: Uint32Array): Uint8Array => {
  const bytes = Buffer.allocUnsafe(4 * sums.length)
  for (const [index, sum] of sums.entries()) bytes.writeUInt32LE(sum, 4 * index)
  return bytes
}

export const decodeDigests = (bytes: Uint8Array): Uint32Array => {
  const buffer = asBuffer(bytes)
  return Uint32Array.from({ length: bytes.length / 4 }, (_, index) => buffer.readUInt32LE(4 * index))
}

const invalidDigest = (reason: string): SojournError =>
  new SojournError('FRAME_INVALID', `a digest is invalid: ${reason}`)

const checkRanges = (bits: number, ranges: readonly number[]): void => {
  if (bits < RANGE_BITS || bits > MAX_BITS) throw invalidDigest('its ranges have another size')
  if (ranges.some((range) => range >= 2 ** bits)) throw invalidDigest('it names an unknown range')
}

const checkDigest = ({ bits, above: parentBits, ranges, sums }: Digest): void => {
  const isTopLevel = bits === RANGE_BITS && parentBits === 0 && ranges.length === 0
  if (!isTopLevel) {
    checkRanges(parentBits, ranges)
    if (bits !== parentBits + STEP_BITS || bits > MAX_BITS) throw invalidDigest('its ranges have another size')
  }
  const expected = isTopLevel ? 2 ** RANGE_BITS : ranges.length * 2 ** STEP_BITS
  if (sums.length !== 4 * expected) throw invalidDigest('its sums and ranges differ in number')
}
