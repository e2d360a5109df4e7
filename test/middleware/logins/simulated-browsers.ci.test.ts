/** Simulated browsers with several tabs, a shared cache, and a store that is slow or away, against each adapter. */
import { MemoryStore } from 'express-session'
import * as fc from 'fast-check'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { ADAPTERS, expressSessionApp } from '#support/browsing/apps.js'
import { faultsOf } from '#support/browsing/checks.js'
import { type History, histories, IDLE_MS, OVERLAPPING_WRITES, REMEMBERED_MS } from '#support/browsing/history.js'
import { type Exchange, World } from '#support/browsing/world.js'
import { runs } from '#support/runs.js'

/** Keeps the store small. */
const HISTORIES_PER_STORE = 100

beforeAll(() => {
  // Failed requests and dropped writes are logged.
  vi.spyOn(console, 'error').mockImplementation(() => {})
})
afterAll(() => vi.restoreAllMocks())

const shown = (exchanges: readonly Exchange[]) => exchanges.map(({ name, status, seen }) => ({ name, status, seen }))

/** True if a cookie with the app's own `maxAge` may run out, unless reads renew it. */
const outlivesMaxAge = ({ rounds }: History): boolean =>
  rounds.some(({ requests }) => requests.some(({ steps }) => steps.includes('remember'))) &&
  rounds.reduce((ms, { wait }) => ms + wait * IDLE_MS, 0) >= REMEMBERED_MS

const APPS = Object.entries(ADAPTERS).flatMap(([name, adapter]) => [
  [name, { ...adapter, lock: false }] as const,
  ...(adapter.seesOnlyCookie ? [] : [[`${name} with lock`, { ...adapter, lock: true }] as const]),
])

it.each(APPS)(
  '[WEB-6] with %s, answered logins, logouts and writes hold in random browsing, which without overlap has the results of express-session',
  { timeout: 0 },
  async (_, adapter) => {
    const world = new World()
    await world.reset()
    const [{ sessions, clock, route }, { lock }] = [world, adapter]
    const strict = await adapter.start({ sessions, clock, lock, guestsWhenAway: false }, route)
    const lenient = await adapter.start({ sessions, clock, lock, guestsWhenAway: true }, route)
    const reference = expressSessionApp(new MemoryStore(), route)
    let played = 0
    const property = fc.property(histories, async (history) => {
      if (++played % HISTORIES_PER_STORE === 0) await world.reset()
      const exchanges = await world.play(history, history.guestsWhenAway ? lenient : strict)
      const faults = [...faultsOf(exchanges, adapter), ...(await world.unheldLogins(exchanges))]
      if (faults.length > 0) throw new Error([...faults, ...exchanges.map((each) => JSON.stringify(each))].join('\n'))
      if (history.isPlain && !(adapter.seesOnlyCookie && outlivesMaxAge(history)))
        expect(shown(exchanges)).toEqual(shown(await world.play(history, reference)))
    })
    const examples = OVERLAPPING_WRITES.map((history): [History] => [history])
    await fc.assert(property, { numRuns: examples.length + runs(100), examples }).finally(() => world.close())
  },
)
