/** A record whose document is kept as bytes equals the decoded one. */
import type { LiveRecord } from '@sojourn/core/internal'
import {
  CompactRecord,
  compactRecordOf,
  encodeRecord,
  joinRecords,
  recordVersion,
  renewIdleDeadline,
  sameRecord,
  sharesDocument,
  touchSession,
  versionHash,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { comparable, newRecordOf } from '#support/documents/records.js'
import { type Author, worlds } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'

const ACTOR = '0a'.repeat(16)
const KEY = '0b'.repeat(16)
const recordOf = ({ fold }: Author): LiveRecord => newRecordOf(fold, ACTOR)
const rested = (record: LiveRecord): CompactRecord => compactRecordOf(record, encodeRecord(record)) as CompactRecord

describe('compact records', () => {
  test('[CONV-1] a record whose document stays encoded behaves like the decoded record in reads, versions and merges', async () => {
    await fc.assert(
      fc.property(worlds(20), ({ authors }) => {
        const records = authors.map(recordOf)
        // More than one, so that none is the most recently used.
        const asleep = records.map(rested)
        for (const [index, record] of records.entries()) {
          const resting = asleep[index]!
          expect(comparable(resting.document)).toEqual(comparable(record.document))
          expect(versionHash(KEY, resting)).toEqual(versionHash(KEY, record))
          expect(recordVersion(resting)).toBe(recordVersion(record))
          expect(sameRecord(resting, record)).toBe(true)
          expect(encodeRecord(resting, resting.bytes)).toEqual(encodeRecord(record))
          for (const [other, theirs] of records.entries())
            expect(recordVersion(joinRecords(resting, asleep[other]!))).toBe(recordVersion(joinRecords(record, theirs)))
        }
      }),
      { numRuns: runs(300) },
    )
  })

  test('[CONV-1] touching a session keeps its document in encoded form', async () => {
    await fc.assert(
      fc.property(worlds(10), ({ authors }) => {
        const resting = rested(recordOf(authors[0]!))
        const touched = touchSession(resting, 40_000, { key: KEY, renewal: {}, author: ACTOR })
        const next = (touched as unknown as { next: CompactRecord }).next
        expect(next).toBeInstanceOf(CompactRecord)
        expect(sharesDocument(next, resting)).toBe(true)
        expect(next.idle).toEqual(renewIdleDeadline(resting.idle, 40_000, ACTOR))
        expect(comparable(next.document)).toEqual(comparable(authors[0]!.fold))
      }),
      { numRuns: runs(100) },
    )
  })
})
