/** The line about a new region, and the warning about cookies that it does not know. */
import { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { type Clock, systemClock, systemRandom } from '@sojourn/core'
import { newSessionId } from '@sojourn/core/internal'
import { SojournStore } from '@sojourn/middleware/express'
import { openRegion, type RegionOptions } from '@sojourn/region'
import type { Request, Response } from 'express'
import session from 'express-session'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'
import { EmptyStart } from '../../src/empty-start.js'

const opened = new Opened()
let said: string[]
let warned: string[]
beforeEach(() => {
  said = []
  warned = []
  // Tests expect an empty start, and production has further warnings.
  vi.stubEnv('NODE_ENV', 'staging')
  vi.spyOn(console, 'error').mockImplementation((text) => void said.push(text))
  vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warned.push(String(text)))
})
afterEach(async () => {
  await opened.close()
  await closeOpened()
  vi.unstubAllEnvs()
  vi.restoreAllMocks()
})

const lostId = () => newSessionId(systemRandom)
const CHOSEN = 'an-id-of-express-session-32-char'
/** A clock that shortens pauses of one second. */
const hurried: Clock = { ...systemClock, after: (ms, then) => systemClock.after(ms === 1_000 ? 20 : ms, then) }

const place = async () => {
  const location = join(await temporary(), 'eu')
  const enter = async (more: Partial<RegionOptions> = {}) =>
    opened.add(await openRegion({ region: 'eu', location, fsync: 'never', ...more }))
  return { location, enter }
}

describe('a new region', () => {
  it('a new region logs once that it starts empty, however many shards, processes and restarts it has', async () => {
    const { location, enter } = await place()
    const workers = await Promise.all([enter({ shards: 2 }), enter({ shards: 2 })])
    for (const worker of workers) await worker.close()
    await enter()
    expect(said).toEqual([`sojourn: the region "eu" is new, and starts empty in ${location}`])
  })

  it.each<Partial<RegionOptions>>([{ location: ':memory:' }, { expectEmpty: true }])(
    'a new region does not log its empty start if it is in memory, or expects to be empty: %j',
    async (options) => {
      const region = await (await place()).enter(options)
      await region.get(lostId(), { read: 'local' })
      await region.refresh()
      expect([...said, ...warned]).toEqual([])
    },
  )

  it('a new region with peers logs its empty start only if it gets no sessions from them', async () => {
    const common = { secret: SECRET, shards: 1 }
    const link = async (hasSessions: boolean) => {
      const eu = await (await place()).enter({
        ...common,
        location: ':memory:',
        listen: { port: 0 },
        peers: { us: null },
      })
      if (hasSessions) await eu.create({})
      const { enter, location } = await place()
      const us = await enter({ ...common, region: 'us', peers: { eu: `ws://127.0.0.1:${eu.address!.port}` } })
      await until(() => us.isCaughtUp(), 'the first sync')
      return `sojourn: the region "us" is new, and starts empty in ${location}. Its peers have sent no sessions`
    }
    await link(true)
    const line = await link(false)
    await until(() => said.length > 0, 'the line')
    expect(said).toEqual([line])
  })

  it('a new region logs its empty start if it reaches no peer', async () => {
    await (await place()).enter({ secret: SECRET, peers: { us: null }, ports: { clock: hurried } })
    await until(() => said.length > 0, 'the line')
    expect(said).toEqual([expect.stringMatching(/starts empty in .*no link/)])
  })

  it.each([lostId(), CHOSEN])(
    'a new region warns once about an unknown cookie, but not about an ended session',
    async (id) => {
      const { enter } = await place()
      const region = await enter({ ports: { clock: hurried } })
      const ended = await region.create({})
      await region.end(ended.id)
      await region.get(ended.id)
      await region.get('rate-limit:127.0.0.1')
      await region.refresh()
      expect(warned).toEqual([])
      await region.get(id)
      await until(() => warned.length > 0, 'the warning')
      await region.close()
      const restarted = await enter()
      await restarted.get(lostId())
      await restarted.refresh()
      expect(warned).toEqual([expect.stringContaining('movedFrom')])
    },
  )

  it('a new region does not warn about an unknown id under which the app then creates a session', async () => {
    const region = await (await place()).enter({ ports: { clock: hurried } })
    const isLive = vi.spyOn(region, 'isLive')
    await region.get(CHOSEN)
    await region.create({}, { id: CHOSEN })
    await until(() => isLive.mock.settledResults[0]?.type === 'fulfilled', 'the second look')
    await region.refresh()
    expect(warned).toEqual([])
  })

  it.each(['adoptFrom', 'syncWith', 'an import'])('a new region expects unknown cookies with %s', async (way) => {
    const region = await (await place()).enter()
    const isWatching = async () => (await region.storage.notes!.read('new')) !== undefined
    await until(isWatching, 'the watch to begin')
    if (way === 'an import') await region.create({}, { id: 'imported', loggedInAt: 0 })
    else await new SojournStore({ sessions: region, [way]: new session.MemoryStore() }).get(CHOSEN)
    await until(async () => !(await isWatching()), 'the watch to end')
    await region.get(lostId())
    await region.refresh()
    expect(warned).toEqual([])
  })

  it('a new region does not take the id that a first login replaces for an unknown cookie', async () => {
    const region = await (await place()).enter()
    const onMiss = vi.spyOn(EmptyStart.prototype, 'onMiss')
    const store = new SojournStore({ sessions: region })
    const sessions = session({ store, secret: SECRET, resave: false, saveUninitialized: false })
    const request = Object.assign(new IncomingMessage(new Socket()), { url: '/' }) as Request
    await promisify(sessions)(request, new ServerResponse(request) as Response)
    await promisify(request.session.regenerate).call(request.session)
    expect(onMiss).not.toHaveBeenCalled()
    await region.get(CHOSEN)
    expect(onMiss).toHaveBeenCalled()
  })

  it('a new region does not warn about an unknown cookie once its session may have been purged', async () => {
    const { enter } = await place()
    const clock = { ...systemClock, now: () => systemClock.now() - 3_600_000 }
    await (await enter({ ports: { clock } })).close()
    const region = await enter({ session: { idleTimeout: '30m' } })
    await region.get(lostId())
    await until(async () => (await region.storage.notes!.read('new')) === undefined, 'the watch to end')
    await region.refresh()
    expect(warned).toEqual([])
  })
})
