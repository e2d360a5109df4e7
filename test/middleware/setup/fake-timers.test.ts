/** An app's tests can fake the timers and the time. */
import { openRegion } from 'sojourn'
import { sessionHandler } from 'sojourn/fetch'
import { afterEach, expect, it, vi } from 'vitest'

const MINUTE_MS = 60_000

afterEach(() => void vi.useRealTimers())

const ADVANCES = {
  advanceTimersByTime: (ms: number) => vi.advanceTimersByTime(ms),
  advanceTimersByTimeAsync: (ms: number) => vi.advanceTimersByTimeAsync(ms),
  setSystemTime: (ms: number) => vi.setSystemTime(Date.now() + ms),
}

it.each(['before', 'after'].flatMap((when) => Object.entries(ADVANCES).map((way) => [when, ...way] as const)))(
  'with timers that are faked %s it opens, a region in memory serves, expires sessions by %s, and closes',
  async (when, _name, advance) => {
    if (when === 'before') vi.useFakeTimers()
    await using sessions = await openRegion({ region: 'eu', location: ':memory:' })
    if (when === 'after') vi.useFakeTimers()
    const app = sessionHandler({ sessions, lock: true }, (_request, session) => {
      session.views = (session.views ?? 0) + 1
      return Response.json(session.views)
    })
    const visit = (cookie = '') => app(new Request('https://shop.test/', { headers: { cookie } }))
    const cookie = (await visit()).headers.getSetCookie()[0]!.split(';')[0]
    const views = async () => (await visit(cookie)).json()
    await advance(29 * MINUTE_MS)
    expect((await Promise.all([views(), views()])).sort()).toEqual([2, 3])
    await advance(60 * MINUTE_MS)
    expect(await views()).toBe(1)
    expect([sessions.health().isHealthy, vi.getTimerCount()]).toEqual([true, 0])
  },
)
