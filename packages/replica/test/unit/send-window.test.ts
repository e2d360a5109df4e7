/**
 * Runs the windows of one or more processes over a modelled network in virtual time. Each direction of the network is
 * one queue with a bandwidth, and the answer to a probe waits in the queue of the other direction.
 */
import { DEFAULT_LIMITS, type Timer } from '@sojourn/core/internal'
import type { Lane } from '@sojourn/wire'
import { describe, expect, it } from 'vitest'
import { WorldTime } from '../../../sim/src/machine/time.js'
import { MIN_WINDOW_BYTES, SendWindow, type WindowUser } from '../../src/peering/sending/lanes.js'

const RECORD_BYTES = 4_700
const MINUTE_MS = 60_000

/** One direction of the network. */
class Way {
  #freeAt = 0
  carriedBytes = 0
  readonly #time: WorldTime
  bytesPerMs: number
  delayMs: number

  constructor(time: WorldTime, mbit: number, roundTripMs: number) {
    this.#time = time
    this.bytesPerMs = mbit * 125
    this.delayMs = roundTripMs / 2
  }

  /** How long a small frame would wait now. */
  get queueMs(): number {
    return Math.max(0, this.#freeAt - this.#time.now)
  }

  send(bytes: number, onArrival: () => void): void {
    this.#freeAt = this.#time.now + this.queueMs + bytes / this.bytesPerMs
    this.#time.schedule(this.queueMs + this.delayMs, () => {
      this.carriedBytes += bytes
      onArrival()
    })
  }
}

const networkOf = (mbit: number, roundTripMs: number, limits = DEFAULT_LIMITS) => {
  const time = new WorldTime()
  const out = new Way(time, mbit, roundTripMs)
  const back = new Way(time, mbit, roundTripMs)
  const after = (ms: number, run: () => void) => time.schedule(ms, run) as Timer
  const newWindow = (skewMs = 0) =>
    new SendWindow({ now: () => time.wall + skewMs, monotonic: () => time.now, after }, limits)
  /** Starts a link that always has more to send in a lane. A link that hangs gets no answers. */
  const flood = (window: SendWindow, { way = out, lane = 'bulk' as Lane, hangs = false } = {}) => {
    const link: WindowUser & { sentBytes: number } = {
      sentBytes: 0,
      sendNext() {
        const bytes = Math.ceil(window.frameBytes / RECORD_BYTES) * RECORD_BYTES
        const flight = window.depart(bytes)
        const onAnswer = () => {
          window.arrive(flight)
          window.grant()
        }
        link.sentBytes += bytes
        if (!hangs) way.send(bytes, () => (way === out ? back : out).send(0, onAnswer))
        if (!hangs || link.sentBytes < 20 * RECORD_BYTES) window.request(link, lane)
        return bytes
      },
    }
    window.request(link, lane)
    return link
  }
  /** Lets time pass, and returns the share of a direction that was used, and its longest queue. */
  const measure = async (ms: number, way = out) => {
    const bytesBefore = way.carriedBytes
    let queueMs = 0
    for (let passedMs = 0; passedMs < ms; passedMs += 100) {
      await time.advance(100)
      queueMs = Math.max(queueMs, way.queueMs)
    }
    return { use: (way.carriedBytes - bytesBefore) / (ms * way.bytesPerMs), queueMs }
  }
  return { out, back, newWindow, flood, measure }
}

describe('[CATCH-6] the window of a link', () => {
  it.each([1, 2, 10, 100].flatMap((mbit) => [10, 80, 250].map((roundTripMs) => [mbit, roundTripMs] as const)))(
    'sixteen shards fill %d Mbit/s with a round trip of %d ms, and keep its queue short',
    async (mbit, roundTripMs) => {
      const { newWindow, flood, measure } = networkOf(mbit, roundTripMs)
      const window = newWindow()
      for (let shard = 0; shard < 16; shard++) flood(window)
      await measure(6_000)
      const { use, queueMs } = await measure(MINUTE_MS)
      expect(use).toBeGreaterThan(0.94)
      expect(queueMs).toBeLessThan(mbit < 2 ? 500 : 400)
    },
  )

  it.each([2, 10])(
    'four processes that fill both directions of %d Mbit/s do not lengthen its queues over time',
    async (mbit) => {
      const { out, back, newWindow, flood, measure } = networkOf(mbit, 80)
      for (let process = 0; process < 4; process++) {
        for (const way of [out, back]) flood(newWindow(), { way })
        await measure(1_300)
      }
      await measure(15_000)
      for (const way of [out, back]) {
        const { use, queueMs } = await measure(3 * MINUTE_MS, way)
        expect(use).toBeGreaterThan(0.8)
        expect(queueMs).toBeLessThan(700)
      }
    },
  )

  it.each([1, 2, 10])(
    'spacing and a known round trip let two backlogs fill both directions of %d Mbit/s',
    async (mbit) => {
      const { out, back, newWindow, flood, measure } = networkOf(mbit, 80)
      for (const way of [out, back]) {
        const window = newWindow()
        window.recordRoundTrip(80)
        window.spacing.keepFor(MINUTE_MS)
        flood(window, { way })
        await measure(300)
      }
      for (const way of [out, back]) expect((await measure(12_000, way)).use).toBeGreaterThan(mbit < 10 ? 0.8 : 0.7)
    },
  )

  it.each([1, 1_000, MIN_WINDOW_BYTES])(
    'spacing keeps a thin network busy with a maxUnackedBytes of %d',
    async (maxUnackedBytes) => {
      const { newWindow, flood, measure } = networkOf(0.5, 80, { ...DEFAULT_LIMITS, maxUnackedBytes })
      const window = newWindow()
      window.recordRoundTrip(80)
      window.spacing.keepFor(MINUTE_MS)
      flood(window)
      await measure(3_000)
      expect((await measure(12_000)).use).toBeGreaterThan(0.7)
    },
  )

  it('the queues stay bounded if the clocks of the regions are too far apart for a common pause', async () => {
    const { out, back, newWindow, flood, measure } = networkOf(10, 80)
    flood(newWindow(), { way: out })
    flood(newWindow(4_000), { way: back })
    expect((await measure(10 * MINUTE_MS)).queueMs).toBeLessThan(2_000)
  })

  it('a link fills the network again after its route has become longer', async () => {
    const { out, newWindow, flood, measure } = networkOf(10, 20)
    flood(newWindow())
    await measure(5_000)
    out.delayMs = 400
    await measure(35_000)
    expect((await measure(MINUTE_MS)).use).toBeGreaterThan(0.85)
  })

  it('the queue becomes short again after the network has become thinner', async () => {
    const { out, newWindow, flood, measure } = networkOf(20, 80)
    flood(newWindow())
    await measure(5_000)
    out.bytesPerMs /= 10
    await measure(8_000)
    expect((await measure(MINUTE_MS)).queueMs).toBeLessThan(450)
  })

  it('confirmations that were held up and arrive together do not widen the window', () => {
    let now = 0
    const window = new SendWindow(
      { now: () => now, monotonic: () => now, after: () => expect.unreachable() },
      DEFAULT_LIMITS,
    )
    const slow = window.depart(RECORD_BYTES)
    now += 800
    window.arrive(slow)
    const { frameBytes } = window
    const flights = Array.from({ length: 5 }, () => {
      now += 200
      return window.depart(RECORD_BYTES)
    })
    now += 20
    for (const flight of flights) window.arrive(flight)
    expect(window.frameBytes).toBeLessThan(2 * frameBytes)
  })

  it('a flood of answers gets half of the network, however many shards have bulk data', async () => {
    const { newWindow, flood, measure } = networkOf(2, 80)
    const window = newWindow()
    const bulk = Array.from({ length: 16 }, () => flood(window))
    const answers = flood(window, { lane: 'answers' })
    await measure(MINUTE_MS)
    expect(answers.sentBytes / bulk.reduce((sum, { sentBytes }) => sum + sentBytes, 0)).toBeCloseTo(1, 1)
  })

  it('a link whose peer hangs does not hold up the other links', async () => {
    const { newWindow, flood, measure } = networkOf(2, 80)
    const window = newWindow()
    flood(window, { hangs: true })
    flood(window)
    await measure(1_500)
    window.grant()
    await measure(2_000)
    expect((await measure(10_000)).use).toBeGreaterThan(0.9)
  })
})
