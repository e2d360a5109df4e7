/** Records every state that a record of a store has had, and finds the one that a read returned. */
import { recordVersion, type SessionKey, versionHash } from '@sojourn/core/internal'
import type { RecordRead, RecordStore } from '@sojourn/store'
import { expect } from 'vitest'

/** The version of a missing record. */
export const ABSENT = 'absent'

/** The state of a record after a commit. */
export interface State {
  /** Identifies the state; {@link ABSENT} for a missing record. */
  readonly version: string
  /** For a purge, that of the previous commit. */
  readonly sequence: number
  readonly actor: string
  /** The sequence in the peer's feed. */
  readonly origin: number | undefined
  /** The last journal entry that may contain it; undefined if that is unknown. */
  entry: number | undefined
  /** True if the caller received an answer. */
  isAcked: boolean
  /** True once the setting `fsync` promises that it survives a power cut. */
  isPromised?: true
  /** True if the caller received an error, and the journal does not have it. */
  isRefused: boolean
}

/** The state before the first commit. */
export const firstState = (): State => ({
  version: ABSENT,
  sequence: 0,
  actor: '',
  origin: undefined,
  entry: 0,
  isAcked: true,
  isRefused: false,
})

/** The latest state that a reading can be. */
export const placeOf = (history: readonly State[], reading: RecordRead): number =>
  history.findLastIndex(({ version, sequence, isRefused }) =>
    reading.state === 'held'
      ? !isRefused && version === recordVersion(reading.record) && sequence === reading.sequence
      : !isRefused && reading.state === 'absent' && version === ABSENT,
  )

export const describeReading = (reading: RecordRead): string =>
  reading.state === 'held' ? `${recordVersion(reading.record)} at ${reading.sequence}` : reading.state

export const describeStates = (history: readonly State[], from: number): string =>
  history
    .map(({ version, sequence, entry, isAcked, isRefused }, place) => {
      const how = isRefused ? ', refused' : isAcked ? ', acknowledged' : ''
      return `${place >= from ? '' : 'formerly '}${version} at ${sequence} in entry ${entry}${how}`
    })
    .join('; ')

/** Expects that the index agrees with reading all records. */
export const expectIndex = ({ index, counts }: RecordStore, readings: ReadonlyMap<SessionKey, RecordRead>): void => {
  const held = [...readings].flatMap(([key, reading]) => (reading.state === 'held' ? [{ key, ...reading }] : []))
  const known = [...readings].filter(([, { state }]) => state !== 'absent').map(([key]) => key)
  expect([...index.keys()].flat()).toEqual(known.sort())
  const sum = (half: 'high' | 'low') =>
    held.reduce((total, { key, record }) => (total + versionHash(key, record)[half]) >>> 0, 0)
  expect(index.rootDigest).toEqual({ high: sum('high'), low: sum('low') })
  const tombstones = held.filter(({ record }) => record.kind === 'ended').length
  // The saved index still knows that a corrupt record had ended. Otherwise, such a record counts as a session.
  const endedCorrupt = Math.max(0, Math.min(known.length - held.length, counts.tombstones - tombstones))
  const ended = tombstones + endedCorrupt
  expect(counts).toEqual({ sessions: known.length - ended, expired: 0, tombstones: ended })
  const feed = []
  const cursor = index.openFeed(0)
  for (let next = index.nextInFeed(cursor); next; next = index.nextInFeed(cursor)) feed.push(next)
  index.closeFeed(cursor)
  const bySequence = held.sort((a, b) => a.sequence - b.sequence)
  expect(
    feed.filter(({ key }) => readings.get(key)?.state === 'held').map(({ key, sequence }) => ({ key, sequence })),
  ).toEqual(bySequence.map(({ key, sequence }) => ({ key, sequence })))
}
