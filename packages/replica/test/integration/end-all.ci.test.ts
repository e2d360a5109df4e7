/** `endAll` may run as long as it makes progress, even beyond the timeout of a call. */
import { type Clock, type SessionApi, SojournError, systemClock } from '@sojourn/core/internal'
import { SojournStore } from '@sojourn/middleware/express'
import type { Replica } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openRegions } from '#support/regions/region.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'
import { WorldTime } from '../../../sim/src/machine/time.js'
import { endAll } from '../../src/calls/end-all.js'

const opened = new Opened()
afterEach(() => opened.close())

/** Enough sessions for several batches of ends. */
const MANY = 2_000
const SHORT_MS = 100

/** A clock that tests advance. */
const manualClock = (): Clock & { advance(ms: number): Promise<void> } => {
  const time = new WorldTime()
  return {
    now: () => time.wall,
    monotonic: () => time.now,
    after: (delayMs, callback) => time.schedule(delayMs, callback),
    soon: (callback) => void time.schedule(0, callback),
    endOfTurn: (callback) => void time.schedule(0, callback),
    advance: (ms) => time.advance(ms),
  }
}

const fill = (replica: Replica) => Promise.all(Array.from({ length: MANY }, (_, n) => replica.create({ n })))

const withCalls = (sessions: SessionApi, calls: Partial<SessionApi>): SessionApi =>
  new Proxy(sessions, {
    get: (target, name) => {
      const value: unknown = Reflect.get(target, name, target)
      if (Object.hasOwn(calls, name)) return Reflect.get(calls, name)
      return typeof value === 'function' ? value.bind(target) : value
    },
  })

describe('endAll', () => {
  it('SojournStore.clear ends every session of an embedded replica', async () => {
    await using regions = await openRegions(['eu', 'us'], { disk: true })
    const { eu } = regions
    await fill(eu)
    await new SojournStore({ sessions: eu }).clear()
    expect(eu.status()).toMatchObject({ sessions: 0, tombstones: MANY })
    await regions.settled()
    expect(await eu.endAll()).toBe(0)
  })

  it('SojournStore.clear keeps waiting while sessions end, and times out when none does', async () => {
    const { replica } = await opened.serve()
    await Promise.all(Array.from({ length: 100 }, () => replica.create({})))
    const clock = manualClock()
    let previous: Promise<unknown> = Promise.resolve()
    // One at a time, and half of the adapter's timeout for each: fifty timeouts in all.
    const endHandle: SessionApi['endHandle'] = (handle) => {
      const ended = previous.then(() => clock.advance(SHORT_MS / 2)).then(() => replica.endHandle(handle))
      previous = ended
      return ended
    }
    const store = new SojournStore({ sessions: withCalls(replica, { endHandle }), timeout: SHORT_MS, clock })
    await store.clear()
    expect(await replica.count()).toBe(0)
    await replica.create({})
    previous = new Promise(() => {})
    const errors: unknown[] = []
    void codeOf(store.clear()).then((error) => errors.push(error))
    await until(() => clock.advance(SHORT_MS).then(() => errors.length > 0), 'the timeout')
    expect(errors).toMatchObject([{ code: 'TIMEOUT' }])
  })

  it("a client's endAll may outlast the call timeout, and the server answers other calls meanwhile", async () => {
    const { url, replica } = await opened.serve({
      around: (replica) =>
        withCalls(replica, {
          endAll: async (options) => {
            await new Promise((resolve) => setTimeout(resolve, 3 * SHORT_MS))
            return replica.endAll(options)
          },
        }),
    })
    await fill(replica)
    const client = await opened.connect({ url, timeout: SHORT_MS, connectTimeout: '20s' })
    const other = await opened.connect({ url })
    const ending = client.endAll({ reason: 'revoked' })
    expect(await Promise.race([ending, other.get('unknown')])).toBeUndefined()
    expect(await ending).toBe(MANY)
    expect(replica.status()).toMatchObject({ sessions: 0, tombstones: MANY })
  })

  it('a client retries endAll after a lost connection, and returns the number of sessions that the server ended', async () => {
    const { url, proxy, replica } = await opened.serve()
    await fill(replica)
    const client = await opened.connect({ url, timeout: '10s' })
    const ending = client.endAll()
    while (replica.status().tombstones === 0) await new Promise((resolve) => setImmediate(resolve))
    proxy.cut()
    proxy.heal()
    expect(await ending).toBe(MANY)
  })

  it('endAll fails when it stops making progress, or when ending a single session fails', async () => {
    const keys = Array.from({ length: 2_000 }, (_, n) => n.toString(16).padStart(32, '0'))
    const slices = [async () => keys]
    const with_ = (end: (key: string) => Promise<boolean>, stallMs = 60_000) =>
      endAll({ clock: systemClock, slices, end, stallMs })
    let underWay = 0
    let most = 0
    const all = await with_(async () => {
      most = Math.max(most, ++underWay)
      await new Promise((resolve) => setImmediate(resolve))
      underWay--
      return true
    })
    expect(all).toBe(2_000)
    expect(most).toBe(512)
    const hung = await codeOf(with_((key) => (key === keys[900] ? new Promise(() => {}) : Promise.resolve(true)), 500))
    expect(hung).toMatchObject({ code: 'TIMEOUT', mayHaveApplied: true })
    expect((hung as Error).message).toContain('1999 that were ended')
    const refused = with_((key) => (key === keys[900] ? Promise.reject(new Error('no')) : Promise.resolve(true)))
    await expect(refused).rejects.toThrow('no')
    const full = new SojournError('STORE_FAILED', 'the disk is full')
    const partly = with_((key) => (key === keys[900] ? Promise.reject(full) : Promise.resolve(true)))
    await expect(partly).rejects.toMatchObject({ code: 'STORE_FAILED', mayHaveApplied: true })
  })
})
