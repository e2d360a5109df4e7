/** Each adapter beside express-session, in the same random stack of real middleware. */
import { setImmediate as turn } from 'node:timers/promises'
import { type AnyData, systemClock } from '@sojourn/core'
import { openReplica } from '@sojourn/replica'
import expressSession, { MemoryStore } from 'express-session'
import * as fc from 'fast-check'
import { expect, it, onTestFinished } from 'vitest'
import { CONTRACT_OPTIONS } from '#support/adapters/contract.js'
import { runs } from '#support/runs.js'
import { type History, histories, IDLE_MS } from '#support/stacks/history.js'
import { HOSTS, type Middleware } from '#support/stacks/hosts.js'
import { openSite } from '#support/stacks/site.js'

const WRITES = new Set<unknown>(['create', 'save', 'replace', 'touch', 'end', 'elevate'])

/** Time stands still unless a history moves it, also for express-session. */
const stillClock = () => {
  const [realNow, start] = [Date.now, Date.UTC(2030, 0, 1)]
  let passed = 0
  Date.now = () => start + passed
  onTestFinished(() => {
    Date.now = realNow
  })
  const advance = (ms: number) => {
    passed += ms
  }
  return { ...systemClock, now: Date.now, monotonic: () => passed, uptime: () => undefined, advance }
}

/** Sessions whose writes take some turns of the event loop. */
const delayed = (sessions: AnyData, turns: () => number) =>
  new Proxy(sessions, {
    get(_, name) {
      const member = sessions[name]
      if (typeof member !== 'function') return member
      if (turns() > 0 && /Now$/.test(String(name))) return undefined
      if (turns() === 0 || !WRITES.has(name)) return member.bind(sessions)
      return async (...args: unknown[]) => {
        for (let left = turns(); left > 0; left--) await turn()
        return member.apply(sessions, args)
      }
    },
  })

const referenceOn = (store: MemoryStore): Middleware => {
  const options = { secret: 'a secret', resave: false, saveUninitialized: false, rolling: true }
  const middleware = expressSession({ ...options, store, cookie: { maxAge: IDLE_MS } })
  return (request, response, next) => {
    // express-session calls this private method, which a response of HTTP/2 lacks.
    response._implicitHeader ??= () => response.writeHead(response.statusCode)
    middleware(request, response, next)
  }
}

const CASES = Object.entries(HOSTS).flatMap(([name, host]) => host.protocols.map((each) => [name, each, host] as const))

it.each(CASES)(
  '%s over %s behaves like express-session in random middleware stacks',
  { timeout: 0 },
  async (_, protocol, host) => {
    const clock = stillClock()
    const options = { session: { idleTimeout: IDLE_MS }, subjectKey: 'names the users of random stacks' }
    const replica = await openReplica({ region: 'eu', location: ':memory:', ports: { clock }, ...options })
    let history: History
    const sojourn = {
      sessions: delayed(replica, () => history?.storeTurns ?? 0),
      cookie: CONTRACT_OPTIONS.cookie,
      subject: (data: AnyData) => (history.hasSubject ? data.user : undefined),
      lock: () => history.hasLock,
      clock,
    }
    const store = new MemoryStore()
    const site = await openSite(host, protocol, sojourn, clock)
    const reference = await openSite(host, protocol, referenceOn(store), clock)
    onTestFinished(async () => {
      site.close()
      reference.close()
      await replica.close()
    })
    const property = fc.property(histories, async (next) => {
      // The middleware of a Fetch server runs before its handler, which could not flush a compression.
      const before = [...next.before, ...next.after].filter((layer) => layer !== 'compression')
      history = host.isFetch ? { ...next, before, after: [] } : next
      store.clear()
      const expected = await reference
        .play(history)
        .catch((cause) => Promise.reject(new Error('express-session fails', { cause })))
      expect(await site.play(history)).toEqual(expected)
    })
    await fc.assert(property, { numRuns: runs(100), endOnFailure: true })
  },
)
