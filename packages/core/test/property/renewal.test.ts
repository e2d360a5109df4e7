/** The idle deadline after a renewal, with arbitrary clocks. */
import { type IdleDeadline, joinIdleDeadlines, renewIdleDeadline } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { runs } from '#support/runs.js'

const ACTORS = ['a'.repeat(32), 'b'.repeat(32)] as never[]
const HOUR = 3_600_000
const time = fc.integer({ min: 0, max: 1_000 * HOUR })
const idleTimeoutMs = fc.integer({ min: 0, max: 100 * HOUR })

const idle = fc
  .record({ time, count: fc.nat(3), actor: fc.constantFrom(...ACTORS), idleTimeoutMs, more: idleTimeoutMs })
  .map(({ time, count, actor, idleTimeoutMs, more }): IdleDeadline => {
    const deadline = time + idleTimeoutMs
    return { timestamp: { time, count, actor }, idleTimeoutMs, deadline, retainUntil: deadline + more }
  })

it('a renewal with an unverified clock never shortens a session, and wins a merge with the old deadline', async () => {
  await fc.assert(
    fc.property(idle, time, fc.constantFrom(...ACTORS), fc.option(idleTimeoutMs), (idle, now, actor, granularityMs) => {
      const renewal = { granularityMs: granularityMs ?? undefined, isClockVerified: false }
      const renewed = renewIdleDeadline(idle, now, actor, renewal)
      expect(renewed.deadline).toBeGreaterThanOrEqual(Math.max(idle.deadline, now + idle.idleTimeoutMs))
      expect(joinIdleDeadlines(idle, renewed)).toEqual(renewed)
      expect(joinIdleDeadlines(renewed, idle)).toEqual(renewed)
    }),
    { numRuns: runs(500) },
  )
})
