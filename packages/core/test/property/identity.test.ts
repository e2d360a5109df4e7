/** Secrets, logins and cutoffs give the same result in whatever order regions receive them. */
import {
  type Cutoff,
  type CutoffEntry,
  compareTimestamps,
  cutoffThatEnds,
  decodeRecord,
  elevateSession,
  encodeRecord,
  endByCutoff,
  hasUsualLifetime,
  isSojournError,
  isVisible,
  joinRecords,
  type LiveRecord,
  lifetimeEndOf,
  matchSecret,
  prolongRecord,
  providerLinkOf,
  rebindSession,
  recordVersion,
  rotateSecret,
  type SessionRecord,
  sameRecord,
  type Timestamp,
  versionHash,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { cutoffs, exceptions, identities, newRecordOf } from '#support/documents/records.js'
import { createdFold } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { nextTimestamp } from '../../src/crdt/record/clocks.js'
import { joinCutoffs, withCutoff } from '../../src/crdt/record/cutoff.js'
import { encodeDetails, joinCredentials, newCredentials, supersede } from '../../src/crdt/record/identity.js'

const ACTORS = ['0a', '0b', '0c'].map((byte) => byte.repeat(16))
const KEY = '5e'.repeat(16)
const SUBJECT = 'e1'.repeat(16)
const USE = { renewal: {}, author: ACTORS[0]! }
const NOW = 30_000
const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex')
const secretOf = (n: number): string => (n + 1).toString(16).padStart(32, '0')
const live = createdFold({ n: 1 }, ACTORS[0]!)
const base = (secret: number): LiveRecord => ({
  ...newRecordOf(live, ACTORS[0]!),
  identity: { authentication: undefined, credentials: newCredentials(secretOf(secret), 0) },
})
const nextOf = (decided: object): SessionRecord => {
  if (!('next' in decided)) throw (decided as { refusal: unknown }).refusal
  return decided.next as SessionRecord
}

describe('the secrets of a session id', () => {
  /** Rotations of one session in regions that exchange records now and then, in any order. */
  const rotations = fc.array(
    fc.record({
      at: fc.nat(2),
      shown: fc.nat(99),
      graceMs: fc.constantFrom(0, 50),
      join: fc.option(fc.nat(2), { nil: undefined }),
    }),
    { minLength: 30, maxLength: 250 },
  )
  const made = rotations.map((steps) => {
    const regions = [0, 1, 2].map(() => newCredentials(secretOf(0), 0))
    const open = [0, 1, 2].map(() => [0])
    let [last, now] = [0, 0]
    for (const { at, shown, graceMs, join } of steps) {
      now += 5
      if (join !== undefined && shown < 20) {
        regions[at] = joinCredentials(regions[at], regions[join])!
        open[at] = [...new Set([...open[at]!, ...open[join]!])]
        continue
      }
      const secret = open[at]![shown % open[at]!.length]!
      if (matchSecret(regions[at], secretOf(secret), now) !== 'open') continue
      regions[at] = supersede(regions[at]!, secretOf(secret), secretOf(++last), now, graceMs)
      open[at] = [...open[at]!.filter((each) => each !== secret || graceMs > 0), last]
    }
    return regions as [Uint8Array, Uint8Array, Uint8Array]
  })

  test("[CONV-1] merging a session's secrets is associative, commutative and idempotent, even after some were evicted", async () => {
    let largest = 0
    await fc.assert(
      fc.property(made, ([a, b, c]) => {
        const ab = joinCredentials(a, b)!
        const all = joinCredentials(ab, c)!
        expect(joinCredentials(a, a)).toBe(a)
        expect(hexOf(joinCredentials(b, a)!)).toBe(hexOf(ab))
        expect(hexOf(joinCredentials(a, joinCredentials(b, c))!)).toBe(hexOf(all))
        for (const each of [a, b, c, ab]) expect(joinCredentials(all, each)).toBe(all)
        largest = Math.max(largest, all.length / 32)
        // The next rotation keeps the maximum number, and so does a record that has more.
        const identity = { authentication: undefined, credentials: all }
        const record = { ...newRecordOf(live, ACTORS[0]!), identity }
        const read = decodeRecord(encodeRecord(record)) as LiveRecord
        expect(hexOf(read.identity!.credentials!)).toBe(hexOf(all))
        expect(read.others).toBeUndefined()
        expect(supersede(all, secretOf(0), secretOf(9_999), 1e6, 0).length).toBeLessThanOrEqual(32 * 32)
      }),
      { numRuns: runs(200) },
    )
    expect(largest).toBeGreaterThan(32)
  })

  test('[CRED-2] a secret stays valid however often another one is rotated, and a merge never revives a superseded one', () => {
    const two = joinCredentials(
      supersede(newCredentials(secretOf(0), 0), secretOf(0), secretOf(1), 10, 50),
      supersede(newCredentials(secretOf(0), 0), secretOf(0), secretOf(2), 10, 50),
    )!
    let busy = two
    const before = [two]
    for (let n = 3; n < 300; n++) {
      busy = supersede(busy, secretOf(n === 3 ? 1 : n - 1), secretOf(n), 10 * n, 0)
      if (n % 20 === 0) before.push(busy)
    }
    for (const late of [busy, ...before.map((each) => joinCredentials(each, busy)!)]) {
      expect(late).toEqual(busy)
      expect([matchSecret(late, secretOf(2), 1e6), matchSecret(late, secretOf(299), 1e6)]).toEqual(['open', 'open'])
      for (let n = 3; n < 299; n++) expect(matchSecret(late, secretOf(n), 1e6)).not.toBe('open')
      expect(matchSecret(late, secretOf(298), 1e6)).toBe('reused')
    }
  })

  test('if a session has too many valid secrets, a rotation evicts the oldest once they are a minute old', () => {
    let many = newCredentials(secretOf(0), 0)
    // Each tab rotates the first secret within its grace period.
    for (let n = 1; n <= 40; n++) many = supersede(many, secretOf(0), secretOf(n), n, 1_000)
    const open = (now: number) =>
      Array.from({ length: 42 }, (_, n) => n).filter((n) => matchSecret(many, secretOf(n), now) === 'open')
    expect(open(50)).toEqual(Array.from({ length: 41 }, (_, n) => n))
    many = supersede(many, secretOf(40), secretOf(41), 70_000, 0)
    expect(open(70_000)).toEqual([...Array.from({ length: 30 }, (_, n) => n + 10), 41])
  })

  test('[CRED-1] a secret opens its session until it is superseded and its grace period has ended', () => {
    const made = newCredentials(secretOf(1), 100)
    expect(matchSecret(made, secretOf(1), 1e15)).toBe('open')
    expect(matchSecret(made, secretOf(2), 100)).toBe('unknown')
    expect(matchSecret(made, undefined, 100)).toBe('unknown')
    expect(matchSecret(undefined, secretOf(1), 100)).toBe('unknown')
    expect(matchSecret(undefined, undefined, 100)).toBe('open')
    const rotated = supersede(made, secretOf(1), secretOf(2), 200, 50)
    expect(matchSecret(rotated, secretOf(1), 249)).toBe('open')
    expect(matchSecret(rotated, secretOf(1), 250)).toBe('reused')
    expect(matchSecret(rotated, secretOf(2), 250)).toBe('open')
    // A second rotation of the same secret cannot extend its grace period.
    const twice = supersede(rotated, secretOf(1), secretOf(3), 240, 500)
    expect(matchSecret(twice, secretOf(1), 250)).toBe('reused')
    expect(matchSecret(supersede(made, secretOf(1), secretOf(2), 200, 0), secretOf(1), 200)).toBe('reused')
  })

  test('[CRED-2] after any rotations and merges, a secret opens its session only if it was not superseded', async () => {
    const step = fc.record({ at: fc.nat(2), shown: fc.nat(99), join: fc.option(fc.nat(2), { nil: undefined }) })
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 25 }), (steps) => {
        const regions = ACTORS.map(() => base(0))
        // The secrets that each region knows, and those that were replaced.
        const known = ACTORS.map(() => ({ all: new Set([0]), old: new Set<number>() }))
        let made = 0
        let now = NOW
        for (const { at, shown, join } of steps) {
          now += 10
          const mine = known[at]!
          if (join !== undefined) {
            regions[at] = joinRecords(regions[at]!, regions[join]!) as LiveRecord
            for (const secret of known[join]!.all) mine.all.add(secret)
            for (const secret of known[join]!.old) mine.old.add(secret)
            continue
          }
          const open = [...mine.all].filter((secret) => !mine.old.has(secret))
          const secret = open[shown % open.length]!
          const request = { shown: secretOf(secret), next: secretOf(++made), graceMs: 0, ...USE }
          regions[at] = nextOf(rotateSecret(regions[at], now, request)) as LiveRecord
          mine.all.add(made)
          mine.old.add(secret)
        }
        for (const [place, { all, old }] of known.entries())
          for (const secret of all) {
            const { credentials } = regions[place]!.identity!
            expect(matchSecret(credentials, secretOf(secret), now)).toBe(old.has(secret) ? 'reused' : 'open')
          }
      }),
      { numRuns: runs(200) },
    )
  })

  test('[CRED-3] a secret from before a login never opens the logged-in session, even if another region rotates it', async () => {
    const elevated = (record: SessionRecord, secret: number, now: number, actor: string) =>
      nextOf(
        elevateSession(record, now, {
          identity: {
            secret: secretOf(secret),
            authentication: {
              timestamp: { time: now, count: 0, actor },
              subject: SUBJECT,
              details: authentication.details,
            },
          },
          lifetimeMs: 50_000,
          renewal: {},
          author: actor,
        }),
      ) as LiveRecord
    const authenticated = identities.filter((one) => one?.authentication !== undefined)
    const authentication = (await fc.sample(authenticated, { numRuns: 1 }))[0]!.authentication!
    const before = base(0)
    const login = elevated(before, 1, NOW, ACTORS[1]!)
    // Somebody who still has the old secret rotates it elsewhere, at the same time or later by the clock.
    for (const now of [NOW - 5, NOW, NOW + 20_000]) {
      const request = { shown: secretOf(0), next: secretOf(9), graceMs: 10_000, ...USE }
      const rotated = nextOf(rotateSecret(before, now, request))
      for (const joined of [joinRecords(login, rotated), joinRecords(rotated, login)] as LiveRecord[]) {
        const { credentials } = joined.identity!
        expect(matchSecret(credentials, secretOf(1), now)).toBe('open')
        expect(matchSecret(credentials, secretOf(0), now)).toBe('unknown')
        expect(matchSecret(credentials, secretOf(9), now)).toBe('unknown')
        expect(joined.limit.deadline).toBe(NOW + 50_000)
      }
    }
    // Of two logins at the same time, all parts of the later one win.
    const second = elevated(before, 2, NOW + 1, ACTORS[2]!)
    const both = joinRecords(login, second) as LiveRecord
    expect(both).toEqual(joinRecords(second, login))
    expect(matchSecret(both.identity!.credentials, secretOf(2), NOW)).toBe('open')
    expect(matchSecret(both.identity!.credentials, secretOf(1), NOW)).toBe('unknown')
  })
})

describe('prolongations among logins, corrections of the user and rotations', () => {
  const USUAL_MS = 1e7
  const LONG_MS = 1e9
  const OWN_MS = 1e6
  const step = fc.record({
    at: fc.nat(2),
    from: fc.nat(2),
    kind: fc.constantFrom('prolong', 'prolong', 'join', 'join', 'rotate', 'rebind', 'login', 'short login'),
  })
  type Step = typeof step extends fc.Arbitrary<infer T> ? T : never
  const join = (a: LiveRecord, b: LiveRecord) => joinRecords(a, b) as LiveRecord
  const prolonged = (record: LiveRecord, now: number) =>
    hasUsualLifetime(record, USUAL_MS, 0) ? prolongRecord(record, now, LONG_MS) : record
  const first: LiveRecord = {
    ...base(0),
    idle: { ...base(0).idle, idleTimeoutMs: LONG_MS, deadline: LONG_MS, retainUntil: LONG_MS },
    limit: { createdAt: 0, deadline: USUAL_MS, retainUntil: 2 * USUAL_MS },
  }

  const written = (record: LiveRecord, { at, kind }: Step, n: number, now: number): LiveRecord => {
    if (kind === 'prolong') return prolonged(record, now)
    const use = { renewal: {}, author: ACTORS[at]! }
    const secret = secretOf(n + 1)
    if (kind === 'rotate')
      return nextOf(rotateSecret(record, now, { shown: secretOf(0), next: secret, graceMs: 0, ...use })) as LiveRecord
    const previous = record.identity?.authentication?.timestamp
    const timestamp = nextTimestamp(previous, kind === 'rebind' ? 0 : now, use.author)
    const labels = { encryptedSubject: undefined, device: undefined, acr: undefined, amr: [], region: 'eu' }
    const authentication = { timestamp, subject: secret, details: encodeDetails({ ...labels, time: now }) }
    const identity = { secret, authentication, providerLink: { session: secret, encryptedSid: Uint8Array.of(n) } }
    if (kind === 'rebind') return nextOf(rebindSession(record, identity)) as LiveRecord
    const lifetimeMs = kind === 'login' ? USUAL_MS : OWN_MS
    return nextOf(elevateSession(record, now, { identity, lifetimeMs, ...use })) as LiveRecord
  }

  /** Returns the records of three regions, whose clocks differ by more than the run takes. */
  const play = (steps: readonly Step[], skipsProlongations = false) => {
    const regions = ACTORS.map(() => first)
    for (const [n, each] of steps.entries()) {
      const { at, from, kind } = each
      if (skipsProlongations && kind === 'prolong') continue
      const before = regions[at]!
      const after = kind === 'join' ? join(before, regions[from]!) : written(before, each, n, NOW + 10 * n + 333 * at)
      // A write that lost against its own predecessor would be undone by the next merge.
      expect(recordVersion(join(before, after))).toBe(recordVersion(after))
      regions[at] = after
    }
    return regions as [LiveRecord, LiveRecord, LiveRecord]
  }

  test('[CONV-1] [CRED-2] converge, change no login, and can be repeated if a login has overtaken them', async () => {
    await fc.assert(
      fc.property(fc.array(step, { minLength: 15, maxLength: 30 }), (steps) => {
        const [a, b, c] = play(steps)
        const all = join(join(a, b), c)
        expect(recordVersion(join(join(c, b), a))).toBe(recordVersion(all))
        const unprolonged = play(steps, true).reduce(join)
        expect(all.identity).toEqual(unprolonged.identity)
        expect(providerLinkOf(all)).toEqual(providerLinkOf(unprolonged))
        const { deadline } = unprolonged.limit
        const end = lifetimeEndOf(decodeRecord(encodeRecord(prolonged(all, 2 * NOW))) as LiveRecord)
        if (deadline < USUAL_MS) expect(end).toBe(deadline)
        else expect(end).toBeGreaterThan(LONG_MS)
      }),
      { numRuns: runs(300) },
    )
  })
})

test('a login or rotation in a region whose clock is days behind does not end the session early', () => {
  const day = 86_400_000
  const later = NOW + 3 * day
  const record: LiveRecord = {
    ...base(0),
    idle: {
      timestamp: { time: later, count: 0, actor: ACTORS[0]! },
      idleTimeoutMs: day,
      deadline: later + day,
      retainUntil: later + day,
    },
    limit: { createdAt: later, deadline: later + day, retainUntil: later + 2 * day },
  }
  const use = { renewal: { isClockVerified: false }, author: ACTORS[0]! }
  const secrets = { shown: secretOf(0), next: secretOf(1), graceMs: 0 }
  const identity = { secret: secretOf(1), authentication: undefined }
  for (const next of [
    nextOf(rotateSecret(record, NOW, { ...secrets, ...use })),
    nextOf(elevateSession(record, NOW, { identity, lifetimeMs: day, ...use })),
  ])
    expect(isVisible(next, later + day - 1)).toBe(true)
})

describe('cutoffs (logging a user out everywhere)', () => {
  test("[CONV-1] merging a user's logout cutoffs is associative, commutative and idempotent", async () => {
    await fc.assert(
      fc.property(cutoffs, cutoffs, cutoffs, (a, b, c) => {
        const ab = joinCutoffs(a, b)!
        expect(joinCutoffs(a, a)).toBe(a)
        expect(joinCutoffs(b, a)).toEqual(ab)
        expect(joinCutoffs(ab, b)).toEqual(ab)
        expect(joinCutoffs(ab, c)).toEqual(joinCutoffs(a, joinCutoffs(b, c)))
      }),
      { numRuns: runs(500) },
    )
  })

  test('logout cutoffs survive encoding, and different cutoffs give their record different versions', async () => {
    const tombstone = (cutoff: Cutoff): SessionRecord => ({
      kind: 'ended',
      end: { reason: 'revoked', timestamp: { time: 1, count: 0, actor: ACTORS[0]! }, retainUntil: 9 },
      cutoff,
    })
    await fc.assert(
      fc.property(cutoffs, cutoffs, fc.nat(), fc.nat(255), (a, b, at, byte) => {
        const [one, other] = [tombstone(a), tombstone(b)]
        const bytes = encodeRecord(one)
        expect(decodeRecord(bytes)).toEqual(one)
        const isSame = Buffer.compare(bytes, encodeRecord(other)) === 0
        expect(sameRecord(one, other)).toBe(isSame)
        expect(recordVersion(one) === recordVersion(other)).toBe(isSame)
        expect(versionHash(KEY, one).low === versionHash(KEY, other).low).toBe(isSame)
        const forged = Buffer.from(bytes)
        forged[at % forged.length] = byte
        try {
          expect(Buffer.from(encodeRecord(decodeRecord(forged)))).toEqual(forged)
        } catch (error) {
          if (!isSojournError(error, 'RECORD_INVALID')) throw error
        }
      }),
      { numRuns: runs(400) },
    )
  })

  const timestamp = fc.record({ time: fc.nat(8), count: fc.nat(1), actor: fc.constantFrom(...ACTORS) })
  const keyOf = (n: number): string => `a${n}`.repeat(16)
  const entry: fc.Arbitrary<CutoffEntry> = fc
    .tuple(timestamp, exceptions([0, 1, 2].map(keyOf), timestamp))
    .map(([at, except]) => ({ timestamp: at, reason: 'revoked', except, retainUntil: 1_000 }))

  test('[CUT-1] a logout cutoff ends the sessions that logged in at or before it, except those that it exempts', async () => {
    await fc.assert(
      fc.property(fc.array(entry, { minLength: 1, maxLength: 6 }), timestamp, fc.nat(2), (entries, login, n) => {
        const cutoff = entries.reduce<Cutoff | undefined>((made, each) => withCutoff(made, SUBJECT, each), undefined)!
        const known = entries.flatMap(({ except }) => except.filter(({ key }) => key === keyOf(n)))
        const isCut = entries.some(
          (each) => compareTimestamps(login, each.timestamp) <= 0 && !each.except.some(({ key }) => key === keyOf(n)),
        )
        const authentication = { timestamp: login, subject: SUBJECT, details: new Uint8Array(0) }
        const of = (subject: string) => ({
          identity: { authentication: { ...authentication, subject }, credentials: undefined },
        })
        const found = cutoffThatEnds(cutoff, keyOf(n), of(SUBJECT)) !== undefined
        // If a region knew a later login, the sessions before it are left to the regions that have them.
        if (known.every(({ since }) => since === undefined || compareTimestamps(since, login) <= 0))
          expect(found).toBe(isCut)
        else if (found) expect(isCut).toBe(true)
        expect(cutoffThatEnds(cutoff, keyOf(n), of('e2'.repeat(16)))).toBeUndefined()
        expect(cutoffThatEnds(cutoff, keyOf(n), {})).toBeUndefined()
      }),
      { numRuns: runs(500) },
    )
  })

  test('[CUT-1] logout cutoffs that each exempt only the latest login collapse into one entry', () => {
    let cutoff: Cutoff | undefined
    const at = (time: number): Timestamp => ({ time, count: 0, actor: ACTORS[0]! })
    for (let n = 1; n <= 1_000; n++) {
      const except = [{ key: n.toString(16).padStart(32, '0'), since: at(2 * n) }]
      cutoff = withCutoff(cutoff, SUBJECT, {
        timestamp: at(2 * n + 1),
        reason: 'revoked',
        except,
        retainUntil: 1e6 + n,
      })
    }
    expect(cutoff!.entries).toHaveLength(1)
  })

  test('a logout cutoff leaves the same tombstone whether a region applies it before or after a rotation', () => {
    const loggedIn = (secret: number, at: Timestamp): LiveRecord => ({
      ...base(secret),
      identity: {
        authentication: { timestamp: at, subject: SUBJECT, details: new Uint8Array(0) },
        credentials: newCredentials(secretOf(secret), 0),
      },
    })
    const before = { time: NOW, count: 0, actor: ACTORS[0]! }
    const cut: CutoffEntry = {
      timestamp: { ...before, time: NOW + 1 },
      reason: 'revoked',
      except: [],
      retainUntil: 1e6,
    }
    const record = loggedIn(1, before)
    const here = endByCutoff(KEY, record, cut).next!
    const rotated = nextOf(rotateSecret(record, NOW, { shown: secretOf(1), next: secretOf(2), graceMs: 0, ...USE }))
    const there = endByCutoff(KEY, rotated as LiveRecord, cut).next!
    expect(there).toEqual(here)
    expect(joinRecords(here, rotated)).toEqual(here)
  })
})
