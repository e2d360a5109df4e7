/** Encoding and decoding of the client protocol's messages and of session data. */
import { ByteWriter, isSojournError } from '@sojourn/core/internal'
import { decodeData, encodeData, readFromClient, readFromServer, writeFromClient, writeFromServer } from '@sojourn/wire'
import * as fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { HOSTILE_DATA, spoiled } from '#support/hostile/values.js'
import { runs } from '#support/runs.js'

const short = fc.string({ unit: 'grapheme', maxLength: 60 })
/** Texts of every encoded length, and those that begin with characters that msgpackr drops. */
const text = fc.oneof(
  { weight: 5, arbitrary: short },
  fc.string({ unit: 'binary-ascii', maxLength: 300 }),
  short.map((some) => `\ufeff${some}`),
  fc.string({ unit: 'grapheme', minLength: 65, maxLength: 400 }).map((some) => `\ufeff${some}`),
)
const bytes = fc.uint8Array({ maxLength: 300 }).map((some) => Buffer.from(some))
const number = fc.nat()
const hex = fc.string({ unit: fc.constantFrom(...'0123456789abcdef'), minLength: 32, maxLength: 32 })
const maybe = <T>(value: fc.Arbitrary<T>) => fc.option(value, { nil: undefined })
const level = fc.oneof(fc.constantFrom('local', 'majority', 'all'), fc.integer({ min: 1, max: 9 }))
const options = (more: object) =>
  fc
    .record({ write: maybe(level), timeoutMs: maybe(number), ...more })
    .map((all) => Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)))
const names = fc.array(fc.string({ maxLength: 32 }), { maxLength: 16 })
const pointers = fc.array(text, { maxLength: 3 })
const update = { touch: maybe(fc.boolean()), idleTimeoutMs: maybe(number) }
const updates = options(update)
const patches = options({ ...update, atomic: maybe(pointers) })
const object = fc.uint8Array({ minLength: 6, maxLength: 6 }).map((bytes) => Buffer.from(bytes).toString('hex'))
const replacements = options({
  ...update,
  atomic: maybe(pointers),
  assigned: maybe(pointers),
  within: maybe(fc.array(fc.record({ path: text, object }), { maxLength: 3 })),
  merge: maybe(fc.array(text, { maxLength: 3 })),
  lists: maybe(
    fc.record({
      tokens: fc.array(object, { maxLength: 3 }),
      origins: fc.array(fc.record({ path: text, from: fc.array(fc.nat(), { maxLength: 3 }) }), { maxLength: 2 }),
    }),
  ),
})
const message = <T extends string>(type: T, fields: { [name: string]: fc.Arbitrary<unknown> }) =>
  fc.record({ type: fc.constant(type), ...fields }) as fc.Arbitrary<never>

const login = {
  device: maybe(text.filter((name) => Buffer.byteLength(name) <= 256)),
  auth: maybe(fc.constantFrom({}, { time: 5 }, { acr: 'aal2' }, { time: 0, amr: [] }, { amr: ['pwd', 'otp'] })),
}
const amr = fc.array(fc.constantFrom('pwd', 'otp', 'žluť'), { maxLength: 16 })
const subject = text.filter((name) => name.length <= 256)
const ends = options({ reason: maybe(fc.constantFrom('logout', 'revoked', 'rotated', 'displaced', 'reused')) })

const position = hex.map((feed) => `${feed}.1z`)
const revised = {
  written: position,
  expiresAt: number,
  lastUsedAt: number,
  idleTimeoutMs: number,
  now: number,
  unused: maybe(number),
}
const tokens = fc.array(object)
const revision = fc.record({ ...revised, size: number, edit: bytes, objects: tokens })

const fromClient = fc.oneof(
  message('edits', {
    number,
    id: text,
    at: maybe(position),
    edit: bytes,
    base: maybe(bytes),
    objects: tokens,
    counters: pointers,
    options: replacements,
  }),
  message('join', { magic: number, min: number, max: number, capabilities: names, client: hex, token: text }),
  message('ping', { number }),
  message('probe', { number, region: fc.constant('eu'), positions: fc.array(hex) }),
  message('settled', { below: number }),
  message('get', { number, id: text, watch: fc.boolean(), options: fc.constant({}) }),
  message('create', {
    number,
    data: bytes,
    options: options({
      id: maybe(text),
      maxLifetimeMs: maybe(number),
      atomic: maybe(pointers),
      subject: maybe(subject),
      ...login,
    }),
  }),
  message('patch', { number, id: text, patch: bytes, options: patches }),
  message('replace', {
    number,
    id: text,
    base: maybe(bytes),
    next: bytes,
    counters: fc.array(text),
    options: replacements,
  }),
  message('increment', { number, id: text, path: text, by: fc.maxSafeInteger(), options: updates }),
  message('touch', { number, id: text, options: updates }),
  message('end', {
    number,
    id: text,
    options: options({ reason: maybe(fc.constantFrom('logout', 'revoked', 'rotated')) }),
  }),
  message('rotate', { number, id: text, options: options({ graceMs: maybe(number) }) }),
  message('elevate', { number, id: text, subject, options: options({ ...login, maxLifetimeMs: maybe(number) }) }),
  message('recentEnds', { number, options: fc.record({ since: fc.array(position, { maxLength: 3 }) }) }),
  message('isDead', { number, id: text }),
  message('replacedBy', { number, id: text, options: fc.record({ set: text, unlessSet: fc.constant(true) }) }),
  message('mergeLog', { number, handle: hex }),
  message('isLive', { number, handle: hex }),
  message('updateHandle', { number, handle: hex, patch: bytes, options: patches }),
  message('endHandle', { number, handle: hex, options: ends }),
  message('endOthers', { number, id: text, options: ends }),
  message('endSubject', {
    number,
    subject,
    options: options({ except: maybe(fc.array(hex, { maxLength: 256 })) }),
  }),
  message('sessionsOf', { number, subject }),
  message('stepOf', { number, scan: number }),
  message('endAll', { number, options: options({}) }),
  message('step', { number, scan: number }),
  message('leave', { scan: number }),
)
const answered = { createdAt: number, expiresAt: number, data: bytes }
const shown = { ...answered, objects: fc.array(object, { maxLength: 3 }) }
const auth = fc.record({ time: number, acr: maybe(fc.constantFrom('aal1', '')), amr })
const given = <T extends object>(fields: fc.Arbitrary<T>) =>
  fields.map((all) => Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined)))
const who = given(
  fc.record({
    lastUsedAt: maybe(number),
    subject: maybe(subject),
    device: login.device,
    auth: maybe(auth),
    written: maybe(hex.map((feed) => `${feed}.1z`)),
    opensUntil: maybe(number),
    idleTimeoutMs: maybe(number),
    now: maybe(number),
  }),
)
const region = fc.constantFrom('eu', 'us', 'ap')
const fromServer = fc.oneof(
  message('welcome', {
    version: number,
    capabilities: names,
    server: hex,
    region: text.filter((name) => Buffer.byteLength(name) <= 64),
    resumes: maybe(number),
    maxInFlight: number,
    maxFrameBytes: number,
    idleTimeoutMs: number,
    maxLifetimeMs: number,
    atomic: pointers,
  }),
  message('pong', { number, clock: number }),
  message('probed', {
    number,
    isImpaired: fc.boolean(),
    isLagging: fc.boolean(),
    positions: fc.option(fc.array(hex), { nil: undefined }),
  }),
  message('impaired', {}),
  message('changed', { keys: fc.array(hex) }),
  message('counted', { number, count: number }),
  message('page', { number, sessions: fc.array(fc.record({ key: hex, ...answered })), isLast: fc.boolean() }),
  message('failed', {
    number,
    code: fc.constantFrom('QUORUM_UNMET', 'INVALID_DATA'),
    message: text,
    details: fc.constantFrom(
      {},
      { need: 2, got: 1, regions: ['eu'], mayHaveApplied: true },
      { state: 'ended', path: '/a' },
      { who: { subject: 'ada', opensUntil: 5 } },
    ),
  }),
  message('foundWho', { number, watched: fc.boolean(), ...shown, who }),
  message('madeWho', { number, id: text, ...shown, who }),
  message('pageOf', {
    number,
    sessions: fc.array(
      fc.record({
        handle: hex,
        createdAt: number,
        lastUsedAt: number,
        expiresAt: number,
        more: given(fc.record({ device: login.device, auth: maybe(auth), region: maybe(region) })),
      }),
    ),
    isLast: fc.boolean(),
  }),
  message('receipt', {
    number,
    ended: number,
    regions: fc.array(fc.record({ region, isHeld: fc.boolean() })),
  }),
  message('drain', {}),
  message('revised', { number, watched: fc.boolean(), opensUntil: maybe(number), revision }),
  message('ends', { number, positions: fc.array(position, { maxLength: 3 }), handles: maybe(fc.array(hex)) }),
  message('needsBase', { number }),
)

const ways = [
  ['a client', fromClient, writeFromClient, readFromClient],
  ['a server', fromServer, writeFromServer, readFromServer],
] as const

describe.each(ways)('client protocol: messages from %s', (_who, arbitrary, write, read) => {
  const encode = (messages: readonly never[]): Uint8Array => {
    const out = new ByteWriter()
    for (const each of messages) write(out, each)
    return out.finish()
  }

  it('a frame with any number of messages decodes to the messages that were encoded', async () => {
    await fc.assert(
      fc.property(fc.array(arbitrary, { maxLength: 5 }), (messages) => {
        expect([...read(encode(messages), 1_000_000)]).toEqual(messages)
      }),
      { numRuns: runs(500) },
    )
  })

  it('a frame with changed, missing or extra bytes decodes to valid messages or fails with FRAME_INVALID', async () => {
    await fc.assert(
      fc.property(spoiled(arbitrary.map((said) => encode([said]))), (bad) => {
        try {
          for (const each of read(bad, 1_000_000)) expect(each).toHaveProperty('type')
        } catch (error) {
          expect(isSojournError(error, 'FRAME_INVALID')).toBe(true)
        }
      }),
      { numRuns: runs(2_000) },
    )
  })
})

describe('encoding of session data', () => {
  // Sessions have no key `__proto__`: it is refused in writes and in reads.
  const key = fc.oneof(
    text.filter((name) => name !== '__proto__'),
    fc.constantFrom('$', '$$', '$date', '$bytes', '$number', 'toJSON', 'then'),
  )
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { depthSize: 'small' },
      text,
      fc.boolean(),
      fc.constant(null),
      fc.double({ noNaN: true, noDefaultInfinity: true }),
      fc.maxSafeInteger(),
      fc.constant(-0),
      fc.date({ noInvalidDate: true }),
      fc.uint8Array({ maxLength: 20 }).map((bytes) => Uint8Array.from(bytes)),
      fc.array(tie('value'), { maxLength: 4 }),
      fc.dictionary(key, tie('value'), { maxKeys: 4, noNullPrototype: true }),
    ),
  }))
  const data = fc.dictionary(key, value, { maxKeys: 6, noNullPrototype: true })

  it('encoded session data decodes to the same values', async () => {
    await fc.assert(
      fc.property(data, (value) => {
        expect(decodeData(encodeData(value))).toStrictEqual(value)
      }),
      { numRuns: runs(1_000) },
    )
  })

  it('encoded session data keeps the order of its keys', async () => {
    await fc.assert(
      fc.property(data, (value) => {
        expect(JSON.stringify(decodeData(encodeData(value)))).toBe(JSON.stringify(value))
      }),
      { numRuns: runs(500) },
    )
  })

  it('decoded session data consists of plain values that share no memory with the input', () => {
    const encoded = encodeData({ bytes: Uint8Array.of(1, 2), date: new Date(5) })
    const decoded = decodeData(encoded)
    encoded.fill(0)
    expect(decoded).toStrictEqual({ bytes: Uint8Array.of(1, 2), date: new Date(5) })
    expect(Object.getPrototypeOf(decoded.bytes)).toBe(Uint8Array.prototype)
  })

  it.each(HOSTILE_DATA)(
    'decoding session data fails with FRAME_INVALID if the input is $what',
    ({ bytes: hostile }) => {
      expect(() => decodeData(hostile)).toThrow(expect.objectContaining({ code: 'FRAME_INVALID' }))
    },
  )

  it('arbitrary bytes decode to valid session data or fail with FRAME_INVALID', async () => {
    const changed = fc.tuple(data, fc.nat(), fc.nat(255)).map(([some, at, byte]) => {
      const good = encodeData(some)
      return good.with(at % good.length, byte)
    })
    await fc.assert(
      fc.property(fc.oneof(fc.uint8Array({ maxLength: 100 }), changed), (some) => {
        try {
          expect(holdsDataOnly(decodeData(some))).toBe(true)
        } catch (error) {
          expect(isSojournError(error, 'FRAME_INVALID')).toBe(true)
        }
      }),
      { numRuns: runs(3_000) },
    )
  })
})

/** True if the value contains only types that a session can hold. */
const holdsDataOnly = (value: unknown): boolean => {
  if (value === null || typeof value === 'string' || typeof value === 'boolean') return true
  if (typeof value === 'number') return Number.isFinite(value)
  if (Array.isArray(value)) return value.every(holdsDataOnly)
  if (value instanceof Date) return !Number.isNaN(value.getTime())
  if (value instanceof Uint8Array) return true
  return (
    typeof value === 'object' &&
    Object.getPrototypeOf(value) === Object.prototype &&
    Object.values(value).every(holdsDataOnly)
  )
}
