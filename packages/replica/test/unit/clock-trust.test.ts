/** Tests when a replica trusts its wall clock, and which time it uses otherwise. */
import type { Clock } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { type ClockView, plausibleRangeOf } from '../../src/agreement/clock-trust.js'
import { TrustedClock } from '../../src/agreement/trusted-clock.js'

const SKEW = 5_000
const HOUR = 3_600_000
const view = (more: Partial<ClockView> = {}): ClockView => ({
  offset: 0,
  trustedOffset: 0,
  wasVerified: true,
  peerOffsets: [],
  maxSkewMs: SKEW,
  ...more,
})
const around = (center: number) => ({ min: center - SKEW, max: center + SKEW })

describe('[CLOCK-1] plausibleRangeOf', () => {
  it.each<[string, Partial<ClockView>, ReturnType<typeof plausibleRangeOf>]>([
    ['trusts a steady clock without peers', {}, undefined],
    ['trusts a drift within the allowed skew', { offset: SKEW }, undefined],
    ['distrusts a jump forward without peers', { offset: HOUR }, around(0)],
    ['distrusts a jump back without peers', { offset: -HOUR }, around(0)],
    ['trusts it if the only peer agrees', { peerOffsets: [SKEW] }, undefined],
    ['trusts a jump that the only peer confirms', { offset: HOUR, peerOffsets: [HOUR] }, undefined],
    ['follows the only peer after a local jump', { offset: HOUR, peerOffsets: [1] }, around(1)],
    [
      'keeps the last trusted time if both clocks jumped differently',
      { offset: HOUR, peerOffsets: [2 * HOUR] },
      around(0),
    ],
    ['trusts it if only the peer jumped', { peerOffsets: [HOUR] }, undefined],
    [
      'caps the time if it never agreed with the only peer',
      { wasVerified: false, peerOffsets: [-HOUR] },
      { min: Number.NEGATIVE_INFINITY, max: SKEW - HOUR },
    ],
    ['follows two peers that are both ahead', { peerOffsets: [HOUR, HOUR + 1] }, around(HOUR)],
    ['follows two peers that are both behind', { peerOffsets: [-HOUR, -HOUR] }, around(-HOUR)],
    ['trusts it if one of two peers disagrees', { peerOffsets: [HOUR, 0] }, undefined],
    ['distrusts it if two of three peers disagree', { peerOffsets: [HOUR, 0, HOUR] }, around(HOUR)],
    ['trusts it if two of four peers disagree', { peerOffsets: [HOUR, 0, HOUR, 0] }, undefined],
  ])('the check of the wall clock %s', (_, more, skew) => {
    expect(plausibleRangeOf(view(more))).toEqual(skew)
  })
})

const START = 1_800_000_000_000

const sure = (clock: number) => ({ clock, isClockSure: true })
const unsure = (clock: number) => ({ clock, isClockSure: false })

const machine = (peers: readonly string[], knowsUptime = false) => {
  const time = { wall: START, monotonic: 0, uptime: 5_000 }
  const later: (() => void)[] = []
  const raw: Clock = {
    now: () => time.wall,
    monotonic: () => time.monotonic,
    ...(knowsUptime && { uptime: () => time.uptime }),
    after: () => ({ cancel() {}, hold() {}, release() {} }),
    soon: (callback) => void later.push(callback),
    endOfTurn: (callback) => void later.push(callback),
  }
  const clock = new TrustedClock({
    clock: raw,
    maxSkewMs: SKEW,
    isPeer: (region) => peers.includes(region),
    peerCount: () => peers.length,
  })
  const changes: boolean[] = []
  clock.watch(() => changes.push(clock.isTrusted))
  const pass = (ms: number) => {
    time.wall += ms
    time.monotonic += ms
    time.uptime += ms
  }
  return {
    clock,
    changes,
    pass,
    jump(ms: number) {
      time.wall += ms
    },
    sleep(ms: number) {
      time.wall += ms
      time.uptime += ms
    },
    /** Delivers a clock reading from a peer whose clock is correct. */
    hear: (region: string, ageMs = 0) => clock.recordPeerClock(region, sure(START + time.monotonic - ageMs / 2), ageMs),
    settle() {
      for (const run of later.splice(0)) run()
    },
  }
}

describe('[CLOCK-1] TrustedClock', () => {
  it('the trusted clock follows the wall clock while that only drifts', () => {
    const { clock, pass, jump } = machine(['us'])
    for (let n = 0; n < 100; n++) {
      pass(1_000)
      jump(SKEW - 1)
      expect(clock.now()).toBe(clock.wall())
    }
    expect(clock.isTrusted).toBe(true)
  })

  it('the trusted clock follows the peers after a local jump, and allows no purge until the clocks agree again', () => {
    const { clock, pass, jump, hear, changes, settle } = machine(['us', 'ap'])
    for (const peer of ['us', 'ap']) hear(peer)
    settle()
    expect(clock.mayPurge).toBe(true)
    pass(1_000)
    jump(49 * HOUR)
    expect(clock.now()).toBe(START + 1_000 + SKEW)
    expect(clock.mayPurge).toBe(false)
    expect(clock.offByMs).toBe(49 * HOUR)
    pass(80_000)
    for (const peer of ['us', 'ap']) hear(peer)
    expect(clock.now()).toBe(START + 81_000 + SKEW)
    jump(-49 * HOUR)
    expect(clock.now()).toBe(START + 81_000)
    expect(clock.mayPurge).toBe(true)
    settle()
    expect(changes).toEqual([true, true, true])
  })

  it('the trusted clock accepts a jump caused by system sleep, and still allows purges', () => {
    const { clock, pass, sleep, jump, hear, changes, settle } = machine(['us'], true)
    hear('us')
    settle()
    for (let night = 1; night <= 3; night++) {
      pass(30_000)
      sleep(8 * HOUR)
      expect(clock.now()).toBe(START + night * (8 * HOUR + 30_000))
      expect(clock.mayPurge).toBe(true)
    }
    expect(changes).toEqual([true])
    // The same jump while the machine was awake, with a peer that did not jump.
    clock.recordPeerClock('us', sure(clock.wall()), 20)
    jump(8 * HOUR)
    expect(clock.isTrusted).toBe(false)
  })

  it('the trusted clock accepts a jump forward while no peer is reachable, but defers to the first that returns', () => {
    const { clock, jump, pass, hear, settle, changes } = machine(['us'])
    hear('us')
    settle()
    pass(61_000)
    jump(HOUR)
    expect(clock.now()).toBe(START + HOUR + 61_000)
    expect(clock.mayPurge).toBe(false)
    pass(599_000)
    expect(clock.mayPurge).toBe(false)
    // The peer shows that the jump was wrong after all.
    hear('us')
    expect(clock.now()).toBe(START + 660_000 + SKEW)
    jump(-HOUR)
    expect(clock.now()).toBe(START + 660_000)
    expect(clock.mayPurge).toBe(true)
    settle()
    expect(changes).toEqual([true, true, true])
  })

  it('the trusted clock keeps rejecting a jump that a peer contradicted, even after that peer goes silent', () => {
    const { clock, jump, pass, hear } = machine(['us'])
    hear('us')
    jump(HOUR)
    expect(clock.isTrusted).toBe(false)
    pass(61_000)
    expect(clock.isTrusted).toBe(false)
  })

  it('the trusted clock accepts a jump that the peers also made', () => {
    const { clock, jump } = machine(['us', 'ap'])
    jump(-HOUR)
    expect(clock.isTrusted).toBe(false)
    jump(2 * HOUR)
    for (const peer of ['us', 'ap']) clock.recordPeerClock(peer, sure(START + HOUR), 20)
    expect(clock.now()).toBe(START + HOUR)
    expect(clock.mayPurge).toBe(true)
  })

  it('the trusted clock ignores a peer that distrusts its own clock', () => {
    const { clock } = machine(['us', 'ap'])
    clock.recordPeerClock('us', unsure(START - HOUR), 20)
    expect(clock.now()).toBe(START)
    expect(clock.isTrusted).toBe(true)
    clock.recordPeerClock('us', sure(START - HOUR), 20)
    expect(clock.isTrusted).toBe(false)
  })

  it('the trusted clock reports the raw wall clock to peers, and whether it trusts that reading', () => {
    const { clock, jump, hear } = machine(['us', 'ap'])
    for (const peer of ['us', 'ap']) hear(peer)
    jump(-HOUR)
    expect(clock.reportForPeers()).toEqual(unsure(START - HOUR))
    // All machines were set back. Each still doubts its clock, and all agree.
    for (const peer of ['us', 'ap']) clock.recordPeerClock(peer, unsure(START - HOUR), 20)
    expect(clock.reportForPeers()).toEqual(sure(START - HOUR))
  })

  it('without peers, the trusted clock accepts a jump forward at once, and allows purges after ten minutes', () => {
    const { clock, jump, pass } = machine([])
    jump(HOUR)
    expect(clock.now()).toBe(START + HOUR)
    expect(clock.mayPurge).toBe(false)
    pass(599_000)
    expect(clock.mayPurge).toBe(false)
    pass(1_000)
    expect(clock.mayPurge).toBe(true)
  })

  it('the trusted clock accepts a jump back after ten minutes without contact with a peer', () => {
    const { clock, jump, pass } = machine(['us'])
    jump(-HOUR)
    expect(clock.now()).toBe(START - SKEW)
    pass(599_000)
    expect(clock.isTrusted).toBe(false)
    pass(1_000)
    expect(clock.now()).toBe(START - HOUR + 600_000)
    expect(clock.mayPurge).toBe(true)
  })

  it('the trusted clock allows no purge after a start until a peer reports its time or a minute passes', () => {
    const { clock, pass, hear } = machine(['us'])
    expect(clock.isInitialCheckDone).toBe(false)
    hear('us', SKEW + 1)
    expect(clock.mayPurge).toBe(false)
    pass(60_000)
    expect(clock.mayPurge).toBe(true)
    const other = machine(['us'])
    other.hear('us', 200)
    expect(other.clock.mayPurge).toBe(true)
  })

  it('the trusted clock is not misled by readings that were delayed while this process was paused', () => {
    const { clock, pass } = machine(['us', 'ap'])
    pass(30_000)
    // Written half a minute ago, and only read now.
    for (const peer of ['us', 'ap']) clock.recordPeerClock(peer, sure(START), 30_000)
    expect(clock.isTrusted).toBe(true)
    // With a slow network, the clock may be right now.
    for (const peer of ['us', 'ap']) clock.recordPeerClock(peer, sure(START + 30_000 - SKEW - 2_000), 4_000)
    expect(clock.isTrusted).toBe(true)
  })

  it('the trusted clock discards the readings of peers after a minute', () => {
    const members = ['us', 'ap']
    const { clock, pass } = machine(members)
    for (const peer of ['us', 'ap']) clock.recordPeerClock(peer, sure(START + HOUR), 0)
    expect(clock.isTrusted).toBe(false)
    pass(61_000)
    expect(clock.isTrusted).toBe(true)
  })
})

it.each([
  ['was confirmed before a handover', START, 0, true],
  ['has run past the time of that peer', undefined, START - 1_000, true],
  ['has no such evidence', undefined, 0, false],
])('beside one slow peer, trust depends on the previous run: a clock that %s', (_, verified, reached, is) => {
  const { clock } = machine(['us'])
  clock.continueRun(verified, reached)
  clock.recordPeerClock('us', sure(START - HOUR), 0)
  expect([clock.isTrusted, clock.isDisputed]).toEqual([is, !is])
})

it.each([
  [HOUR, 0],
  [-HOUR, SKEW - HOUR],
])('a disputed clock purges by the earlier time, if the peer is %i ms ahead', (peerAheadMs, shownMs) => {
  const { clock } = machine(['us'])
  clock.recordPeerClock('us', sure(START + peerAheadMs), 0)
  expect([clock.isDisputed, clock.mayPurge, clock.now() - START]).toEqual([true, true, shownMs])
})
