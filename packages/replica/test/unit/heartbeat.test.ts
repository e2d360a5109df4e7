/** Tests the clock check of a link's first heartbeat when that heartbeat was delayed. */
import type { Clock } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { TrustedClock } from '../../src/agreement/trusted-clock.js'
import { LinkHeartbeat } from '../../src/peering/sync/link-lag.js'

const START = 1_800_000_000_000
const SKEW = 5_000

/** A new link on a connection that was opened earlier, and a heartbeat that the peer wrote then. */
const clockAfterDelay = (waitedMs: number, aheadMs = 0) => {
  const raw: Clock = {
    now: () => START + waitedMs,
    monotonic: () => 1_000_000 + waitedMs,
    after: () => ({ cancel() {}, hold() {}, release() {} }),
    soon: () => {},
    endOfTurn: () => {},
  }
  const clock = new TrustedClock({ clock: raw, maxSkewMs: SKEW, isPeer: () => true, peerCount: () => 1 })
  const settings = { region: 'eu', heartbeatMs: 1_000, linkTimeoutMs: 5_000, maxClockSkewMs: SKEW, blameClock: raw }
  const pulse = new LinkHeartbeat({ settings, clock } as never, 'us', waitedMs)
  const first = { type: 'heartbeat', sentAt: 1, echo: 0, echoAge: 0, head: 0, sum: '', vector: [], linked: [] } as const
  pulse.received({ ...first, clock: START + aheadMs, isClockSure: true })
  return clock
}

it('[CLOCK-1] a paused process does not distrust its clock because of a heartbeat that the pause has delayed', () => {
  const clock = clockAfterDelay(10_400)
  expect(clock.isTrusted).toBe(true)
  expect(clock.now()).toBe(clock.wall())
})

it.each([
  [40, 8_020, '8.0 s ahead of'],
  [40, -7_980, '8.0 s behind'],
  [10_000, -8_000, 'at least 8.0 s behind'],
])(
  'a refusal names the whole skew and both regions, after a delay of %i ms and for %i ms',
  (waitedMs, aheadMs, text) => {
    expect(() => clockAfterDelay(waitedMs, aheadMs)).toThrow(
      `the clock of "us" is ${text} "eu", and maxClockSkew is 5 s`,
    )
  },
)
