/** The waits that no call asks for, with peers that are slow, stuck or silent. */
import { blameClockOf, FOR_PREVIOUS_RELEASE, type SessionApi, withContext } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { type Machines, withRegions } from '#support/simulation/virtual-regions.js'

const OPTIONS = { seed: 1, links: { heartbeat: '1s', timeout: '1m' } } as const

/** Sets the round trip between `eu` and a region, and lets the heartbeats adjust to it. */
const moveAway = (
  { network, time }: Pick<Machines<string>, 'network' | 'time'>,
  region: string,
  roundTripMs: number,
) => {
  const wire = { ...network.wire('eu', region), latencyMs: roundTripMs / 2 }
  network.setWire('eu', region, wire)
  network.setWire(region, 'eu', wire)
  return time.sleep(2 * roundTripMs)
}

const secondsOf = async ({ time }: Pick<Machines<string>, 'network' | 'time'>, call: () => Promise<unknown>) => {
  const startedAt = time.now
  await call()
  return Math.round((time.now - startedAt) / 100) / 10
}

it.each([
  ['lasts for the round trip of a slow peer', 3_000, {}, [3, true]],
  ['ends after four seconds, and then leaves the peer out', 6_000, {}, [4, false]],
  ["ends at the call's own timeout, which says nothing about the peer", 3_000, { timeout: 1_000 }, [1, true]],
])('[QUO-30] the wait for linked regions %s', (_, roundTripMs, options, expected) =>
  withRegions(['eu', 'us'], OPTIONS, async ({ eu }, machines) => {
    const [first, second] = [await eu.create({}, { write: 'all' }), await eu.create({}, { write: 'all' })]
    await moveAway(machines, 'us', roundTripMs)
    const firstWait = await secondsOf(machines, () => eu.end(first.id, options))
    const waitsAgain = (await secondsOf(machines, () => eu.end(second.id))) > 0
    expect([firstWait, waitsAgain]).toEqual(expected)
  }),
)

it('[QUO-30] a quorum still fails after one timeout', () =>
  withRegions(['eu', 'us'], OPTIONS, async ({ eu }, machines) => {
    await moveAway(machines, 'us', 3_000)
    const fails = () => expect(eu.endSubject('ada', { write: 'all' })).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
    expect(await secondsOf(machines, fails)).toBe(1)
  }))

it("[QUO-30] the time for which a region is blocked does not count as its peer's silence", () =>
  withRegions(['eu', 'us'], OPTIONS, async ({ eu }, machines) => {
    const { id } = await eu.create({}, { write: 'all' })
    await moveAway(machines, 'us', 300)
    const host = machines.hosts.get('eu')!
    // A region does this while it is open.
    const unwatch = blameClockOf(host.clock).watch()
    host.pause()
    await machines.time.sleep(2_500)
    // As after a handler that has blocked, the call comes before the frames that have arrived meanwhile.
    host.resume()
    expect(await secondsOf(machines, () => eu.end(id))).toBe(0.3)
    unwatch()
  }))

it('[CATCH-11] a read of an unknown id takes the answer of a slow peer', () =>
  withRegions(['eu', 'us'], OPTIONS, async (regions, machines) => {
    await regions.settled()
    await moveAway(machines, 'us', 3_000)
    expect(await secondsOf(machines, async () => expect(await regions.eu.get('unknown')).toBeUndefined())).toBe(3)
  }))

it('[CATCH-11] a silent peer does not excuse a slow one, which may have the session', () =>
  withRegions(['eu', 'us', 'ap'], OPTIONS, async (regions, machines) => {
    await regions.settled()
    await moveAway(machines, 'us', 6_000)
    regions.stall('eu', 'ap')
    await expect(regions.eu.get('unknown')).rejects.toMatchObject({ code: 'QUORUM_UNMET', limit: 4_000 })
  }))

const UNKNOWN_HANDLE = 'ab'.repeat(16)

const LOGOUTS: Record<string, (sessions: SessionApi, options?: object) => Promise<unknown>> = {
  end: (sessions, options) => sessions.end('unknown', options),
  endHandle: (sessions, options) => sessions.endHandle(UNKNOWN_HANDLE, options),
  endSubject: (sessions, options) => sessions.endSubject(undefined as never, { ...options, sid: 'unknown' }),
}

it.each(Object.entries(LOGOUTS))('[QUO-30] the question and the wait of %s share one deadline', async (_, logOut) => {
  for (const [patienceMs, seconds] of [
    [undefined, 4],
    [1_500, 1.5],
    [500, 0.5],
    [FOR_PREVIOUS_RELEASE.patienceMs, 2],
  ])
    await withRegions(['eu', 'us'], OPTIONS, async (regions, machines) => {
      await regions.settled()
      await moveAway(machines, 'us', 6_000)
      expect(await secondsOf(machines, () => logOut(regions.eu, withContext({}, { patienceMs })))).toBe(seconds)
    })
})

it.each([
  [3_000, [1.5, 1.5, 1.5, 1.5]],
  [9_000, [1.5, 1.5, 1, 0]],
])('[QUO-30] with impatient callers, too, a peer has four seconds before it is left out (%i ms)', (ms, expected) =>
  withRegions(['eu', 'us'], OPTIONS, async (regions, machines) => {
    await regions.settled()
    await moveAway(machines, 'us', ms)
    const logOut = () => regions.eu.endSubject('ada', withContext({}, { patienceMs: 1_500 }))
    for (const seconds of expected) expect(await secondsOf(machines, logOut)).toBe(seconds)
  }),
)

it('[QUO-30] a slow peer is also left out for the callers of the previous release, which state no deadline', () =>
  withRegions(['eu', 'us'], OPTIONS, async (regions, machines) => {
    await regions.settled()
    await moveAway(machines, 'us', 9_000)
    const logOut = () => regions.eu.endSubject('ada', withContext({}, { patienceMs: FOR_PREVIOUS_RELEASE.patienceMs }))
    for (const seconds of [1, 1, 1, 1, 0]) expect(await secondsOf(machines, logOut)).toBe(seconds)
  }))

it("[QUO-30] a caller's deadline does not shorten the wait for a quorum", () =>
  withRegions(['eu', 'us'], OPTIONS, async (regions, machines) => {
    await regions.settled()
    await moveAway(machines, 'us', 800)
    const options = withContext({ write: 'all' } as const, { patienceMs: 300 })
    expect(await secondsOf(machines, () => regions.eu.endSubject('ada', options))).toBe(0.8)
  }))

it("[CATCH-11] a question about an unknown id outlasts its caller's deadline, so that a retry gets the answer", () =>
  withRegions(['eu', 'us'], OPTIONS, async (regions, machines) => {
    await regions.settled()
    await moveAway(machines, 'us', 2_500)
    const read = () => regions.eu.get('unknown', withContext({}, { patienceMs: 1_500 }))
    await expect(read()).rejects.toMatchObject({ code: 'QUORUM_UNMET', limit: 1_500 })
    expect(await secondsOf(machines, async () => expect(await read()).toBeUndefined())).toBe(1)
  }))

it("[CATCH-11] a peer that is silent at the caller's deadline counts as absent", () =>
  withRegions(['eu', 'us', 'ap'], OPTIONS, async (regions, machines) => {
    await regions.settled()
    regions.stall('eu', 'ap')
    regions.stall('us', 'ap')
    const read = () => regions.eu.get('unknown', withContext({}, { patienceMs: 3_000 }))
    expect(await secondsOf(machines, async () => expect(await read()).toBeUndefined())).toBe(3)
  }))

it('[QUO-30] a wait for a peer that has frozen ends as soon as that is silent', async () => {
  for (const sinceFrameMs of [0, 500])
    await withRegions(['eu', 'us'], OPTIONS, async (regions, machines) => {
      await regions.settled()
      await regions.eu.create({}, { write: 'all' })
      regions.stall('eu', 'us')
      await machines.time.sleep(sinceFrameMs)
      expect(await secondsOf(machines, () => regions.eu.endSubject('ada'))).toBe(2 - sinceFrameMs / 1_000)
    })
})
