/** The idle deadline after a renewal, with arbitrary clocks. */
import { type IdleDeadline, joinLeases, renewLease } from '@sojourn/core/internal'
import fc from 'fast-check'
import { expect, it } from 'vitest'

const ACTORS = ['a'.repeat(32), 'b'.repeat(32)] as never[]
const HOUR = 3_600_000
const time = fc.integer({ min: 0, max: 1_000 * HOUR })
const idleTimeoutMs = fc.integer({ min: 0, max: 100 * HOUR })

const lease = fc
  .record({ time, count: fc.nat(3), actor: fc.constantFrom(...ACTORS), idleTimeoutMs, more: idleTimeoutMs })
  .map(({ time, count, actor, idleTimeoutMs, more }): IdleDeadline => {
    const deadline = time + idleTimeoutMs
    return { stamp: { time, count, actor }, idleTimeoutMs, deadline, horizon: deadline + more }
  })

it('[EXP-3] a renewal with an unverified clock never shortens a session, and wins a merge against the deadline that it replaces', () => {
  fc.assert(
    fc.property(
      lease,
      time,
      fc.constantFrom(...ACTORS),
      fc.option(idleTimeoutMs),
      (lease, now, actor, granularityMs) => {
        const renewal = { granularityMs: granularityMs ?? undefined, isClockVerified: false }
        const renewed = renewLease(lease, now, actor, renewal)
        expect(renewed.deadline).toBeGreaterThanOrEqual(Math.max(lease.deadline, now + lease.idleTimeoutMs))
        expect(joinLeases(lease, renewed)).toEqual(renewed)
        expect(joinLeases(renewed, lease)).toEqual(renewed)
      },
    ),
  )
})
