/** Encoding and decoding of the messages between regions. */
import { isSojournError } from '@sojourn/core/internal'
import { decodeMessage, encodeMessage, LANES, type Message } from '@sojourn/wire'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { array, bin, HOSTILE_VALUES, spoiled } from '#support/hostile/values.js'
import { runs } from '#support/runs.js'

const number = fc.maxSafeNat()
const hex = (bytes: number) => {
  const digit = fc.constantFrom(...'0123456789abcdef')
  return fc.string({ unit: digit, minLength: 2 * bytes, maxLength: 2 * bytes })
}
const [id, hash, proof] = [hex(16), hex(8), hex(32)]
const region = fc.string({ unit: 'grapheme', maxLength: 12 })
const bytes = fc.uint8Array({ maxLength: 300 }).map((some) => Buffer.from(some))
const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined })
const few = <T>(value: fc.Arbitrary<T>) => fc.array(value, { maxLength: 5 })
const held = few(fc.record({ feed: id, through: number }))
const mark = fc.record({ sequence: number, expiredThrough: number })
const message = <T extends Message['type']>(type: T, fields: { [name: string]: fc.Arbitrary<unknown> }) =>
  fc.record({ type: fc.constant(type), ...fields }) as fc.Arbitrary<never>

const MESSAGES: { readonly [T in Message['type']]: fc.Arbitrary<Message> } = {
  greet: message('greet', {
    magic: number,
    min: number,
    max: number,
    capabilities: few(fc.string({ maxLength: 32 })),
    region,
    nonce: proof,
  }),
  prove: message('prove', {
    version: number,
    capabilities: few(fc.string({ maxLength: 32 })),
    region,
    nonce: proof,
    proof,
  }),
  accept: message('accept', { proof }),
  subjectKey: message('subjectKey', { fingerprint: hash }),
  hello: message('hello', {
    feed: id,
    lineage: held,
    clock: number,
    isClockSure: fc.boolean(),
    vector: held,
    scanned: held,
    linked: few(id),
  }),
  segment: message('segment', {
    epoch: number,
    from: number,
    through: number,
    mode: fc.constantFrom('live', 'prompt', 'catchup', 'caughtup'),
    needs: few(fc.record({ at: number, feed: id, through: number })),
    holds: held,
    items: few(bytes),
  }),
  acks: message('acks', { holdings: few(fc.record({ region, holder: id, feed: id, through: number })) }),
  heartbeat: message('heartbeat', {
    sentAt: number,
    echo: number,
    echoAge: number,
    clock: number,
    isClockSure: fc.boolean(),
    head: number,
    sum: hash,
    vector: held,
    linked: few(id),
  }),
  search: message('search', { request: number, key: id, version: maybe(id) }),
  lookup: message('lookup', { request: number, key: id, version: maybe(id) }),
  keys: message('keys', { keys: bytes }),
  copy: message('copy', { request: number, through: number, record: bytes }),
  complete: message('complete', { at: maybe(number) }),
  relaying: message('relaying', { region }),
  busy: message('busy', { ms: number }),
  skipping: message('skipping', {}),
  clusterAge: message('clusterAge', { ms: number }),
  skipped: message('skipped', { number: fc.nat(), keys: fc.array(id) }),
  vouch: message('vouch', { region, at: number }),
  ask: message('ask', { request: number, key: id, version: maybe(id) }),
  tell: message('tell', {
    request: number,
    what: fc.constantFrom('same', 'none', 'record', 'corrupt'),
    record: maybe(bytes),
  }),
  want: message('want', { keys: few(id) }),
  records: message('records', { records: few(fc.record({ key: id, record: bytes })), absent: few(id) }),
  digest: message('digest', { bits: number, above: number, ranges: few(number), sums: bytes, isSure: fc.boolean() }),
  versions: message('versions', {
    bits: number,
    ranges: few(number),
    versions: few(fc.record({ key: id, version: hash })),
  }),
  received: message('received', { epoch: number, through: number }),
  options: message('options', { hashes: few(fc.record({ option: region, hash })) }),
  split: message('split', { shards: number, isReady: fc.boolean() }),
  delivered: message('delivered', {
    feed: id,
    lineage: held,
    sinks: few(fc.record({ name: region, after: mark, through: mark })),
  }),
  mark: message('mark', { number }),
  reached: message('reached', { number }),
  part: message('part', { lane: fc.constantFrom(...LANES), offset: number, total: number, bytes }),
  ahead: message('ahead', {
    number,
    through: number,
    items: few(bytes),
    versions: few(fc.record({ key: id, version: hash })),
  }),
  stored: message('stored', { number, differing: few(id) }),
  seek: message('seek', { epoch: number, from: number, scanned: number, linked: few(id), isPaused: fc.boolean() }),
  backlog: message('backlog', { bytes: number, lagMs: number, isLagging: fc.boolean() }),
}
const any = fc.oneof(...Object.values(MESSAGES))
const read = (frame: Uint8Array) => decodeMessage(frame, 1_000_000)

describe('messages between regions', () => {
  it('a message between regions decodes to what was encoded', async () => {
    await fc.assert(
      fc.property(any, (said) => {
        expect(read(encodeMessage(said))).toEqual(said)
      }),
      { numRuns: runs(1_000) },
    )
  })

  it('a damaged message either is the exact encoding of another message, or fails with FRAME_INVALID', async () => {
    await fc.assert(
      fc.property(spoiled(any.map(encodeMessage)), (bad) => {
        try {
          expect([...encodeMessage(read(bad))]).toEqual([...bad])
        } catch (error) {
          expect(isSojournError(error, 'FRAME_INVALID'), String(error)).toBe(true)
        }
      }),
      { numRuns: runs(5_000) },
    )
  })

  it('decoding random bytes as a message fails with FRAME_INVALID', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (noise) => {
        try {
          expect([...encodeMessage(read(noise))]).toEqual([...noise])
        } catch (error) {
          expect(isSojournError(error, 'FRAME_INVALID'), String(error)).toBe(true)
        }
      }),
      { numRuns: runs(5_000) },
    )
  })

  it.each(HOSTILE_VALUES)(
    'a message fails with FRAME_INVALID if a number, name, id or list in it is $what',
    ({ bytes: hostile }) => {
      const [key, proofs] = [bin(...Buffer.alloc(32)), bin(...Buffer.alloc(65, 97))]
      const frames = [
        hostile,
        array(15, 0, hostile),
        array(15, hostile, 0),
        array(hostile, 0, 0),
        array(2, 2, array(), hostile, proofs),
        array(2, hostile, array(), 1, proofs),
        array(2, 2, array(hostile), 1, proofs),
        array(2, 2, array(), 1, hostile),
        array(8, 1, 1, hostile),
        array(9, 1, array(hostile), key),
        array(13, 0, 0, array(hostile), 0, false),
      ]
      for (const frame of frames) expect(() => read(frame)).toThrow(expect.objectContaining({ code: 'FRAME_INVALID' }))
    },
  )

  it('a message fails with FRAME_INVALID if a list or byte string differs from its announced length', () => {
    const [one, two] = [bin(...Buffer.alloc(16)), bin(...Buffer.alloc(32))]
    const segment = (items: Uint8Array, tail: Uint8Array) => array(5, 0, 0, 1, 0, array(), array(), items, tail)
    const seek = (count: number | Uint8Array, ...feeds: Uint8Array[]) => array(26, 1, 1, 0, count, false, ...feeds)
    expect(read(seek(1, one))).toMatchObject({ linked: ['0'.repeat(32)] })
    expect(read(segment(array(2, 1), bin(1, 2, 3)))).toMatchObject({ items: [Buffer.of(1, 2), Buffer.of(3)] })
    const bad = [
      seek(1, two),
      seek(2, one),
      seek(1),
      seek(0, bin()),
      seek(2 ** 31, one),
      seek(array(1), one),
      array(6, array(1, 2, 3), bin(...Buffer.alloc(33))),
      array(6, 1, bin(...Buffer.alloc(33))),
      segment(array(2, 2), bin(1, 2, 3)),
      segment(array(2), bin(1, 2, 3)),
      array(5, 0, 0, 1, 4, array(), array(), array()),
      array(9, 1, false, one),
      array(9, 1, true, one),
    ]
    for (const frame of bad) expect(() => read(frame)).toThrow(expect.objectContaining({ code: 'FRAME_INVALID' }))
  })

  it('a message above the size limit fails with FRAME_TOO_LARGE before it is parsed', () => {
    expect(() => decodeMessage(new Uint8Array(11), 10)).toThrow(expect.objectContaining({ code: 'FRAME_TOO_LARGE' }))
  })
})
