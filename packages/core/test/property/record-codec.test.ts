/** The binary encoding of records, for valid and for damaged input. */
import type { FoldedDocument, LiveRecord, SessionRecord } from '@sojourn/core/internal'
import {
  decodeRecord,
  encodeRecord,
  isSojournError,
  joinRecords,
  mutate,
  newIdleDeadline,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { ends, leases, limits, records } from '#support/documents/records.js'
import {
  actorIds,
  awkwardKey,
  createdFold,
  dataOf,
  dataTrees,
  pathsOf,
  pointerTo,
  receive,
} from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'

const liveOf = (document: FoldedDocument): fc.Arbitrary<SessionRecord> =>
  fc.record({ kind: fc.constant('live' as const), document: fc.constant(document), idle: leases, limit: limits })

const fresh: fc.Arbitrary<SessionRecord> = fc
  .tuple(dataTrees(awkwardKey), actorIds)
  .chain(([data, [actor]]) => liveOf(createdFold(data, actor!)))
const merged: fc.Arbitrary<SessionRecord> = fc
  .tuple(records, fc.nat(999))
  .map(([{ list }, pick]) => list[pick % list.length]!)
const ended: fc.Arbitrary<SessionRecord> = ends.map((end) => ({ kind: 'ended', end }))
const record = fc.oneof(
  { weight: 3, arbitrary: merged },
  { weight: 3, arbitrary: fresh },
  { weight: 1, arbitrary: ended },
)

const LIFE = {
  idle: newIdleDeadline(1_000, 0, '0a'.repeat(16)),
  limit: { createdAt: 0, deadline: 1_000, retainUntil: 1_000 },
}

const decode = (bytes: Uint8Array): SessionRecord => decodeRecord(bytes)

/** Its visible data can be edited, and peers accept the change. */
const expectUsable = ({ document }: LiveRecord): void => {
  const data = dataOf(document)
  const [path] = pathsOf(data).toSorted((a, b) => b.length - a.length)
  if (path === undefined) return
  const edited = mutate(document, 'ab'.repeat(16), [{ kind: 'set', path: pointerTo(path), value: 'edited' }])!
  expect(edited.changes.reduce(receive, document)).toEqual(edited.fold)
}

/**
 * Decodes untrusted bytes, which must either fail with RECORD_INVALID or give a usable record. The encoding is
 * canonical, so accepted bytes must be exactly what the encoder writes.
 */
const expectRefusedOrUsable = (bytes: Uint8Array, known: SessionRecord): void => {
  let forged: SessionRecord
  try {
    forged = decode(bytes)
  } catch (error) {
    if (!isSojournError(error, 'RECORD_INVALID')) throw error
    return
  }
  expect(Buffer.from(encodeRecord(forged)).equals(bytes)).toBe(true)
  expect(decode(encodeRecord(forged))).toEqual(forged)
  if (forged.kind === 'live') expectUsable(forged)
  joinRecords(known, forged)
  joinRecords(forged, known)
}

describe('the encoding of records', () => {
  test('decodeRecord returns the record that was encoded', async () => {
    await fc.assert(
      fc.property(record, (written) => {
        const bytes = encodeRecord(written)
        const read = decode(bytes)
        expect(read).toEqual(written)
        expect(Buffer.from(encodeRecord(read)).equals(bytes)).toBe(true)
        if (read.kind === 'live' && written.kind === 'live')
          expect(dataOf(read.document)).toEqual(dataOf(written.document))
      }),
      { numRuns: runs(800) },
    )
  })

  // Buffer's `slice` is a view. With it, a decoded value would change with its frame, and a caller that writes into the
  // bytes of a session would change the record.
  test('a decoded record shares no memory with its input', () => {
    const data = { bytes: Uint8Array.of(1, 2, 3), list: [Uint8Array.of(4)] }
    const document = createdFold(data, '0a'.repeat(16))
    const bytes = Buffer.from(encodeRecord({ kind: 'live', document, ...LIFE }))
    const read = decode(bytes) as LiveRecord
    bytes.fill(0)
    const shown = dataOf(read.document)
    expect(shown).toEqual(data)
    ;(shown.bytes as Uint8Array).fill(9)
    expect(dataOf(read.document)).toEqual(data)
  })

  test('an encoded tombstone takes at most 48 bytes', async () => {
    await fc.assert(
      fc.property(ends, fc.nat(2 ** 41), fc.nat(2 ** 42), fc.nat(2 ** 14), (end, time, retainUntil, count) => {
        const bytes = encodeRecord({
          kind: 'ended',
          end: { ...end, retainUntil, timestamp: { ...end.timestamp, time, count } },
        })
        expect(bytes.length).toBeLessThanOrEqual(48)
      }),
      { numRuns: runs(100) },
    )
  })
})

describe('decoding damaged records', () => {
  const damage = fc.array(
    fc.record({ kind: fc.constantFrom('flip', 'set', 'cut', 'insert', 'repeat'), at: fc.nat(), byte: fc.nat(255) }),
    { minLength: 1, maxLength: 4 },
  )

  test('decodeRecord accepts damaged bytes only if they are the canonical encoding of another record', async () => {
    await fc.assert(
      fc.property(record, damage, (written, blows) => {
        const bytes = [...encodeRecord(written)]
        for (const { kind, at, byte } of blows) {
          const index = at % bytes.length
          if (kind === 'flip') bytes[index]! ^= 1 << (byte & 7)
          else if (kind === 'set') bytes[index] = byte
          else if (kind === 'cut') bytes.splice(index, 1 + (byte & 15))
          else if (kind === 'insert') bytes.splice(index, 0, byte)
          else bytes.splice(index, 0, ...bytes.slice(index, index + byte))
          if (bytes.length === 0) bytes.push(byte)
        }
        expectRefusedOrUsable(Uint8Array.from(bytes), written)
      }),
      { numRuns: runs(3_000) },
    )
  })

  test('decodeRecord refuses a record that is truncated or has extra bytes', async () => {
    await fc.assert(
      fc.property(record, fc.nat(), fc.uint8Array({ minLength: 1, maxLength: 9 }), (written, at, tail) => {
        const bytes = encodeRecord(written)
        const refused = expect.objectContaining({ code: 'RECORD_INVALID' })
        const cut = at % bytes.length
        // Identity and credentials come last, and are optional.
        const { identity, ...bare } = written.kind === 'live' ? written : { ...written, identity: undefined }
        const parts = [bare, { ...bare, identity: { ...identity, credentials: undefined } }] as SessionRecord[]
        const isWhole = identity !== undefined && parts.some((part) => encodeRecord(part).length === cut)
        if (!isWhole) expect(() => decode(bytes.subarray(0, cut))).toThrow(refused)
        // Only parts of a newer version may follow, never one that this version knows.
        expect(() => decode(Buffer.concat([bytes, Uint8Array.of(tail[0]! % 5), tail]))).toThrow(refused)
        expectRefusedOrUsable(Buffer.concat([bytes, tail]), written)
      }),
      { numRuns: runs(500) },
    )
  })

  test('decodeRecord refuses random bytes unless they form a valid record', async () => {
    const bytes = fc.tuple(fc.constantFrom(0, 1, 2), fc.uint8Array({ maxLength: 200 }))
    await fc.assert(
      fc.property(bytes, record, ([kind, rest], known) => {
        expectRefusedOrUsable(Uint8Array.of(kind, ...rest), known)
      }),
      { numRuns: runs(1_500) },
    )
  })
})
