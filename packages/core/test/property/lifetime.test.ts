/** Expiry and renewal of sessions, checked on a model of three replicas. */
import { isDeepStrictEqual } from 'node:util'
import type { LiveRecord, SessionRecord } from '@sojourn/core/internal'
import {
  compareTimestamps,
  EMPTY_FOLD,
  expiresAt,
  type IdleDeadline,
  invisibleEverywhereAt,
  isVisible,
  joinIdleDeadlines,
  joinRecords,
  newIdleDeadline,
  nextTimestamp,
  renewIdleDeadline,
  type Timestamp,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { newRecordOf, records } from '#support/documents/records.js'
import { runs } from '#support/runs.js'

const ACTORS = ['0a', '0b', '0c'].map((byte) => byte.repeat(16))
const IDLE = 100
const LIFETIME = 1_000

const created = (now: number): LiveRecord =>
  newRecordOf(EMPTY_FOLD, ACTORS[0]!, { now, idleMs: IDLE, lifeMs: LIFETIME })

// A model of replicas that share only a clock: each has one record of the session, or none.

type Step =
  | { readonly kind: 'wait'; readonly ms: number }
  | { readonly kind: 'touch'; readonly at: number; readonly idle: number | undefined }
  | { readonly kind: 'end' | 'purge'; readonly at: number }
  | { readonly kind: 'deliver'; readonly at: number; readonly from: number }

interface Replica {
  record: SessionRecord | undefined
  ended: boolean
  /**
   * The timestamps of the idle deadlines that this replica has replaced. None may become visible again, even after a
   * purge.
   */
  readonly replaced: Set<string>
}

const timestampName = ({ time, count, actor }: Timestamp): string => `${time} ${count} ${actor}`

const at = fc.nat(2)
const steps = (idle: fc.Arbitrary<number | undefined>): fc.Arbitrary<Step[]> =>
  fc.array(
    fc.oneof(
      { weight: 4, arbitrary: fc.record({ kind: fc.constant('wait' as const), ms: fc.nat(IDLE) }) },
      { weight: 4, arbitrary: fc.record({ kind: fc.constant('touch' as const), at, idle }) },
      { weight: 1, arbitrary: fc.record({ kind: fc.constant('end' as const), at }) },
      { weight: 2, arbitrary: fc.record({ kind: fc.constant('purge' as const), at }) },
      { weight: 5, arbitrary: fc.record({ kind: fc.constant('deliver' as const), at, from: at }) },
    ),
    { minLength: 1, maxLength: 60, size: 'max' },
  )

const take = (replica: Replica, record: SessionRecord): void => {
  const before = replica.record
  replica.record = before === undefined ? record : joinRecords(before, record)
  if (replica.record.kind === 'ended') replica.ended = true
  for (const part of [before, record]) {
    if (part?.kind !== 'live' || replica.record.kind !== 'live') continue
    if (compareTimestamps(part.idle.timestamp, replica.record.idle.timestamp) < 0)
      replica.replaced.add(timestampName(part.idle.timestamp))
  }
}

const act = (replicas: readonly Replica[], step: Exclude<Step, { kind: 'wait' }>, now: number): void => {
  const replica = replicas[step.at]!
  const { record } = replica
  if (step.kind === 'deliver') {
    const theirs = replicas[step.from]!.record
    if (theirs) take(replica, theirs)
  } else if (record === undefined) return
  else if (step.kind === 'touch') {
    // Only a visible session can be used; a touch changes its lease.
    if (isVisible(record, now))
      take(replica, {
        ...record,
        idle: renewIdleDeadline(record.idle, now, ACTORS[step.at]!, { idleTimeoutMs: step.idle }),
      })
  } else if (step.kind === 'end') {
    if (record.kind === 'ended') return
    const timestamp = nextTimestamp(undefined, now, ACTORS[step.at]!)
    take(replica, { kind: 'ended', end: { reason: 'logout', timestamp, retainUntil: record.limit.retainUntil } })
  } else if (now >= invisibleEverywhereAt(record)) replica.record = undefined
}

/** Runs the steps, and checks after each one that no ended or expired session is visible. */
const live = (list: readonly Step[]): void => {
  const replicas = ACTORS.map((): Replica => ({ record: undefined, ended: false, replaced: new Set() }))
  let now = 1_000
  take(replicas[0]!, created(now))
  const limit = now + LIFETIME
  let isGone = false
  for (const step of list) {
    if (step.kind === 'wait') now += step.ms
    else act(replicas, step, now)
    const showing = replicas.filter(({ record }) => record !== undefined && isVisible(record, now))
    for (const { ended, record, replaced } of showing) {
      expect(ended, 'shows after its end').toBe(false)
      expect(now, 'shows past its limit').toBeLessThan(limit)
      const { timestamp } = (record as LiveRecord).idle
      expect(replaced.has(timestampName(timestamp)), 'shows by a lease that was replaced here').toBe(false)
    }
    if (isGone) expect(showing, 'shows after it showed nowhere').toEqual([])
    isGone = showing.length === 0
  }
}

describe('expiry', () => {
  test('[EXP-1] a session is expired from its idle or absolute deadline on, and not before', async () => {
    await fc.assert(
      fc.property(records, fc.nat(999), fc.nat(12_000), ({ list }, pick, now) => {
        const record = list[pick % list.length]!
        const shows = record.kind === 'live' && now < record.idle.deadline && now < record.limit.deadline
        expect(isVisible(record, now)).toBe(shows)
        if (record.kind === 'ended') return
        expect(isVisible(record, expiresAt(record) - 1)).toBe(true)
        expect(isVisible(record, expiresAt(record))).toBe(false)
      }),
      { numRuns: runs(300) },
    )
  })

  test('[EXP-1] a merged session is expired once the lifetime of its latest login, or every idle deadline, has passed', async () => {
    await fc.assert(
      fc.property(
        records,
        fc.array(fc.nat(999), { minLength: 1, maxLength: 6 }),
        fc.nat(12_000),
        ({ list }, picks, now) => {
          const parts = picks.map((pick) => list[pick % list.length]!)
          const joined = parts.reduce(joinRecords)
          const lives = parts.filter((part) => part.kind === 'live')
          // A login starts a new limit: only those of the latest login count.
          const latest = lives.reduce<Timestamp | undefined>((timestamp, { identity }) => {
            const theirs = identity?.authentication?.timestamp
            return theirs && (timestamp === undefined || compareTimestamps(theirs, timestamp) > 0) ? theirs : timestamp
          }, undefined)
          const counted = lives.filter(({ identity }) => isDeepStrictEqual(identity?.authentication?.timestamp, latest))
          if (parts.length > lives.length || counted.some(({ limit }) => now >= limit.deadline))
            expect(isVisible(joined, now)).toBe(false)
          if (lives.every(({ idle }) => now >= idle.deadline)) expect(isVisible(joined, now)).toBe(false)
        },
      ),
      { numRuns: runs(500) },
    )
  })

  test('[EXP-2] no order of touches, ends and purges revives a session', async () => {
    await fc.assert(fc.property(steps(fc.constant(undefined)), live), { numRuns: runs(3_000) })
  })

  // A shorter timeout gives a later timestamp an earlier deadline. The session must not be purged while another replica
  // still shows it with the previous deadline.
  const shortened: Step[] = [
    { kind: 'deliver', at: 1, from: 0 },
    { kind: 'touch', at: 0, idle: 5 },
    { kind: 'wait', ms: 5 },
    { kind: 'purge', at: 0 },
    { kind: 'deliver', at: 0, from: 1 },
  ]

  test('[EXP-2] a touch that changes the idle timeout never leads to a revived session', async () => {
    await fc.assert(fc.property(steps(fc.constantFrom(undefined, 5, 20, IDLE, 400)), live), {
      numRuns: runs(3_000),
      examples: [[shortened]],
    })
  })

  test('[EXP-2] a renewal from another region revives a session that has expired here, even after it was purged', async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 0, max: IDLE - 1 }), fc.boolean(), (use, purged) => {
        const session = created(0)
        const renewed: LiveRecord = { ...session, idle: renewIdleDeadline(session.idle, use, ACTORS[1]!) }
        const now = IDLE
        expect(isVisible(session, now)).toBe(false)
        // The region where it expired may have purged it by now.
        const healed = purged ? renewed : joinRecords(session, renewed)
        expect(isVisible(healed, now)).toBe(use > 0)
        if (healed.kind === 'live') expect(expiresAt(healed)).toBe(expiresAt(renewed))
      }),
      { numRuns: runs(100) },
    )
  })
})

describe('the idle deadline', () => {
  const idleTimeouts = fc.oneof(fc.integer({ min: 1, max: 50 }), fc.integer({ min: 1, max: 10 ** 10 }))
  /** Each use comes within the idle timeout after the last one. */
  const gap = (idle: number) => fc.oneof(fc.nat(idle - 1), fc.constant(idle - 1), fc.constant(0))
  const usage = idleTimeouts.chain((idle) =>
    fc.record({ idle: fc.constant(idle), gaps: fc.array(gap(idle), { maxLength: 40 }) }),
  )

  test('a session in regular use never reaches its idle deadline, although most uses are not written', async () => {
    const set = fc.option(fc.oneof(fc.constant(0), fc.nat(2 * IDLE)), { nil: undefined })
    await fc.assert(
      fc.property(usage, set, ({ idle, gaps }, granularityMs) => {
        const longest = Math.min(granularityMs ?? idle / 20, idle)
        let now = 1_000
        let current = newIdleDeadline(idle, now, ACTORS[0]!)
        for (const gap of gaps) {
          now += gap
          expect(now).toBeLessThan(current.deadline)
          const renewed = renewIdleDeadline(current, now, ACTORS[0]!, { granularityMs })
          expect(renewed.deadline).toBeGreaterThanOrEqual(now + idle)
          expect(renewed.deadline).toBeLessThanOrEqual(now + idle + longest)
          if (renewed !== current) expect(compareTimestamps(renewed.timestamp, current.timestamp)).toBeGreaterThan(0)
          current = renewed
        }
      }),
      { numRuns: runs(500) },
    )
  })

  test('a session in regular use in several regions never reaches its idle deadline if they exchange renewals', async () => {
    const use = fc.tuple(fc.nat(2), fc.nat(IDLE - 1))
    const rounds = fc.array(fc.array(use, { minLength: 1, maxLength: 4 }), { maxLength: 12 })
    await fc.assert(
      fc.property(rounds, (list) => {
        let last = 0
        let idle = newIdleDeadline(IDLE, last, ACTORS[0]!)
        for (const round of list) {
          // Each region begins a round with the same lease, and then uses the session without news from the others.
          const start = last
          const copies: IdleDeadline[] = [idle, idle, idle]
          for (const [who, offset] of round.toSorted((a, b) => a[1] - b[1])) {
            last = start + offset
            expect(last).toBeLessThan(copies[who]!.deadline)
            copies[who] = renewIdleDeadline(copies[who]!, last, ACTORS[who]!)
          }
          idle = copies.reduce(joinIdleDeadlines)
          expect(copies.reduceRight(joinIdleDeadlines)).toEqual(idle)
          expect(idle.deadline).toBeGreaterThanOrEqual(last + IDLE)
        }
      }),
      { numRuns: runs(400) },
    )
  })

  test('a renewal is written only when it moves the idle deadline by more than the granularity', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 20, max: 10 ** 9 }),
        fc.nat(10 ** 6),
        fc.option(fc.nat(10 ** 9), { nil: undefined }),
        (idle, start, granularityMs) => {
          const written = renewIdleDeadline(newIdleDeadline(idle, start, ACTORS[0]!), start + 1, ACTORS[0]!, {
            granularityMs,
          })
          const reach = Math.min(granularityMs ?? Math.floor(idle / 20), idle)
          expect(renewIdleDeadline(written, start + 1 + reach, ACTORS[1]!, { granularityMs })).toBe(written)
          expect(renewIdleDeadline(written, start + 2 + reach, ACTORS[1]!, { granularityMs })).not.toBe(written)
        },
      ),
      { numRuns: runs(200) },
    )
  })

  test('[CONV-1] a renewal gets a later timestamp than the previous one, even if the clock goes back', async () => {
    const clock = fc.array(fc.tuple(fc.nat(2), fc.nat(50)), { minLength: 1, maxLength: 30 })
    await fc.assert(
      fc.property(clock, (events) => {
        let previous: Timestamp | undefined
        for (const [who, time] of events) {
          const timestamp = nextTimestamp(previous, time, ACTORS[who]!)
          if (previous) expect(compareTimestamps(timestamp, previous)).toBeGreaterThan(0)
          expect(timestamp.time).toBe(Math.max(time, previous?.time ?? 0))
          previous = timestamp
        }
      }),
      { numRuns: runs(200) },
    )
  })
})
