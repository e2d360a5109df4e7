/** The deadlines that creations, ends and changes of the idle timeout give a session, also with wrong clocks. */
import assert from 'node:assert/strict'
import {
  compareTimestamps,
  createDocument,
  createSession,
  type Decision,
  endSession,
  expiresAt,
  type IdleDeadline,
  invisibleEverywhereAt,
  isFarAhead,
  joinIdleDeadlines,
  type LiveRecord,
  newIdleDeadline,
  nextTimestamp,
  type Refusal,
  renewIdleDeadline,
  restoreIdleTimeout,
  touchSession,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { actorIds } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { MAX_TIMESTAMP_COUNT } from '../../src/crdt/record/clocks.js'
import { changeTime } from '../../src/crdt/record/lifetime.js'

const author = '0a'.repeat(16)
const DAY = 86_400_000
const CREATED_AT = 100

/** Short, so that times often coincide. */
const duration = fc.integer({ min: 1, max: 6 })
const creations = fc
  .record({
    idleTimeoutMs: duration,
    lifetimeMs: duration,
    prolongedMs: fc.nat(6),
    keptForMs: fc.option(fc.nat(15), { nil: undefined }),
  })
  .map((lifetimes) => ({ ...lifetimes, author, document: createDocument({}, author, { maxDepth: 1 }) }))

const ENDING = { key: '5e'.repeat(16), reason: 'logout', author, maxLifetimeMs: 6 } as const

test('[END-1] [EXP-4] a tombstone is kept for as long as a renewal or a login elsewhere could keep its session live', async () => {
  await fc.assert(
    fc.property(creations, duration, (creation, age) => {
      const { idleTimeoutMs, lifetimeMs, prolongedMs, keptForMs = 0 } = creation
      const now = CREATED_AT + age
      const { next: record, event } = createSession(undefined, CREATED_AT, creation) as Decision
      const longestMs = lifetimeMs + prolongedMs
      assert.deepEqual(event, { name: 'created' })
      assert.equal(invisibleEverywhereAt(record!), CREATED_AT + Math.max(keptForMs, Math.min(idleTimeoutMs, longestMs)))

      const ended = endSession(record, now, ENDING)
      assert.equal(invisibleEverywhereAt(ended.next!), CREATED_AT + Math.max(keptForMs, longestMs))
      assert.equal(ended.wasVisible, age < Math.min(idleTimeoutMs, lifetimeMs))
      assert.deepEqual(ended.event, { name: 'ended', reason: 'logout' })
      assert.equal(endSession(ended.next, now, ENDING).next, undefined)
      assert.equal(invisibleEverywhereAt(endSession(undefined, now, ENDING).next!), now + 2 * ENDING.maxLifetimeMs)
    }),
    { numRuns: runs(300) },
  )
})

test('[END-1] [EXP-2] creating a session again replaces nothing, and at most renews one that has only idled out', async () => {
  await fc.assert(
    fc.property(
      creations,
      creations,
      duration,
      fc.boolean(),
      fc.boolean(),
      (first, second, age, isEnded, renewsExpired) => {
        const now = CREATED_AT + age
        const record = (createSession(undefined, CREATED_AT, first) as Decision).next as LiveRecord
        const result = createSession(isEnded ? endSession(record, now, ENDING).next : record, now, {
          ...second,
          renewsExpired,
        })
        const state = isEnded ? 'ended' : now < expiresAt(record) ? 'live' : 'expired'
        if (state === 'expired' && renewsExpired && age < first.lifetimeMs) {
          const { next, isRevived, event } = result as Decision
          assert.equal(expiresAt(next as LiveRecord), Math.min(now + second.idleTimeoutMs, record.limit.deadline))
          assert.deepEqual({ isRevived, event }, { isRevived: true, event: { name: 'updated' } })
        } else {
          const { refusal } = result as Refusal
          assert.deepEqual([refusal.code, refusal.state], ['SESSION_EXISTS', state])
          assert.match(refusal.message, new RegExp(state === 'live' ? 'lives' : state))
        }
      },
    ),
    { numRuns: runs(600) },
  )
})

test('[END-1] [EXP-2] [EXP-5] a touch renews only a live session, and writes only a deadline that has moved', async () => {
  await fc.assert(
    fc.property(creations, fc.nat(6), fc.boolean(), (creation, age, isEnded) => {
      const now = CREATED_AT + age
      const record = (createSession(undefined, CREATED_AT, creation) as Decision).next as LiveRecord
      const result = touchSession(isEnded ? endSession(record, now, ENDING).next : record, now, {
        ...ENDING,
        renewal: {},
      })
      assert.equal('refusal' in result, isEnded || now >= expiresAt(record))
      if ('next' in result)
        assert.equal(
          (result.next as LiveRecord | undefined)?.idle.deadline,
          age > 0 ? now + creation.idleTimeoutMs : undefined,
        )
    }),
    { numRuns: runs(200) },
  )
})

test('the latest change of the idle timeout wins, whatever other regions renew meanwhile', async () => {
  const step = fc.record({
    action: fc.constantFrom('renew', 'change', 'receive'),
    at: fc.nat(2),
    from: fc.nat(2),
    idleTimeoutMs: fc.constantFrom(1_000, 1_100, 9_000),
  })
  await fc.assert(
    fc.property(actorIds, fc.array(step, { maxLength: 25, size: 'max' }), (actors, steps) => {
      const replicas = actors.map(() => newIdleDeadline(1_000, 0, author))
      let latestChoice = 1_000
      const receive = (at: number, theirs: IdleDeadline) => {
        const ours = replicas[at]!
        const merged = joinIdleDeadlines(ours, theirs)
        const restored = restoreIdleTimeout(ours, merged, actors[at]!)
        replicas[at] = joinIdleDeadlines(merged, restored ?? merged)
        if (!restored) return
        // The peer's use counts with the restored timeout, but never beyond both deadlines.
        const isSame = ours.idleTimeoutMs === theirs.idleTimeoutMs
        const wanted = isSame ? theirs.deadline : Math.min(theirs.deadline, theirs.timestamp.time + ours.idleTimeoutMs)
        assert.equal(restored.deadline, Math.max(ours.deadline, wanted))
      }
      for (const [index, { action, at, from, idleTimeoutMs }] of steps.entries()) {
        if (action === 'change' && idleTimeoutMs !== replicas[at]!.idleTimeoutMs) latestChoice = idleTimeoutMs
        const renewal = { granularityMs: 5, ...(action === 'change' && { idleTimeoutMs }) }
        if (action === 'receive') receive(at, replicas[from]!)
        else replicas[at] = renewIdleDeadline(replicas[at]!, 30 * (index + 1), actors[at]!, renewal)
      }
      for (let turn = 0; turn < 15; turn++) receive((turn + 1) % 3, replicas[turn % 3]!)
      for (const idle of replicas) assert.deepEqual(idle, { ...replicas[0], idleTimeoutMs: latestChoice })
    }),
    { numRuns: runs(400) },
  )
})

test('a change of the idle timeout or a renewal counts even in the millisecond of the previous write', async () => {
  const timeouts = fc.constantFrom(500, 2_000)
  await fc.assert(
    fc.property(
      actorIds,
      timeouts,
      fc.nat(1),
      duration,
      fc.nat(2),
      ([here, peer], idleTimeoutMs, age, lagMs, pauseMs) => {
        const exact = { granularityMs: 0 }
        const created = newIdleDeadline(1_000, CREATED_AT, here!)
        const changed = renewIdleDeadline(created, CREATED_AT + age, here!, { ...exact, idleTimeoutMs })
        const peerUsedAt = CREATED_AT + age + lagMs
        const merged = joinIdleDeadlines(changed, renewIdleDeadline(created, peerUsedAt, peer!, exact))
        const restored = joinIdleDeadlines(merged, restoreIdleTimeout(changed, merged, here!) ?? merged)
        assert.equal(restored.idleTimeoutMs, idleTimeoutMs)

        const now = peerUsedAt + pauseMs
        const renewed = renewIdleDeadline(restored, now, here!, exact)
        assert.equal(joinIdleDeadlines(restored, renewed).deadline, now + idleTimeoutMs)
      },
    ),
    { numRuns: runs(200) },
  )
})

test('[CLOCK-2] a write follows the times that it has seen, unless they are more than a day ahead', async () => {
  const lead = fc.constantFrom(-DAY, -1, 0, 1, DAY - 1, DAY, DAY + 1, 2 * DAY)
  const counts = fc.constantFrom(0, 1, MAX_TIMESTAMP_COUNT - 1, MAX_TIMESTAMP_COUNT)
  await fc.assert(
    fc.property(
      lead,
      counts,
      actorIds,
      duration,
      duration,
      (aheadMs, count, [actor, peer], previousMs, idleTimeoutMs) => {
        const now = 10 * DAY
        const timestamp = { time: now + aheadMs, count, actor: peer! }
        const isWrong = aheadMs > DAY
        assert.equal(isFarAhead({ timestamp }, now), isWrong)
        assert.equal(changeTime(timestamp.time, now), isWrong ? now : Math.max(now, timestamp.time))

        const next = nextTimestamp(timestamp, now, actor!)
        assert(compareTimestamps(next, timestamp) > 0 && next.count <= MAX_TIMESTAMP_COUNT)

        const idle = { ...newIdleDeadline(previousMs, timestamp.time, peer!), timestamp }
        const renewed = renewIdleDeadline(idle, now, actor!, { idleTimeoutMs })
        if (isWrong) assert.deepEqual(renewed, newIdleDeadline(idleTimeoutMs, now, actor!))
        else assert.deepEqual(joinIdleDeadlines(idle, renewed), renewed)
      },
    ),
    { numRuns: runs(300) },
  )
})
