/** `endAll` may run as long as it makes progress, even beyond the timeout of a call. */
import { type Clock, type SessionApi, SojournError, systemClock } from '@sojourn/core/internal'
import { SojournStore } from '@sojourn/express'
import type { Replica } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { codeOf } from '#support/refusal.js'
import { openRegions } from '#support/regions/region.js'
import { Opened } from '#support/regions/serve.js'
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

const withEndAll = (sessions: SessionApi, endAll: SessionApi['endAll']): SessionApi =>
  new Proxy(sessions, {
    get: (target, name) => {
      const value: unknown = Reflect.get(target, name, target)
      if (name === 'endAll') return endAll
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

  it('SojournStore.clear keeps waiting while the session count falls, and times out when it stops falling', async () => {
    const { replica } = await opened.serve()
    const ids = await Promise.all(Array.from({ length: 100 }, async () => (await replica.create({})).id))
    const clock = manualClock()
    let isHung = false
    // Half of the adapter's timeout for each: a hundred timeouts in all.
    const slowly = async () => {
      for (const id of ids) {
        if (isHung) await new Promise(() => {})
        await replica.end(id)
        await clock.advance(SHORT_MS / 2)
      }
      return ids.length
    }
    const store = new SojournStore({ sessions: withEndAll(replica, slowly), timeout: SHORT_MS, clock })
    await store.clear()
    expect(await replica.count()).toBe(0)
    isHung = true
    const given = codeOf(store.clear())
    for (let n = 0; n < 4; n++) await clock.advance(SHORT_MS / 2)
    expect(await given).toMatchObject({ code: 'TIMEOUT' })
  })

  it("a client's endAll may outlast the call timeout, and the server answers other calls meanwhile", async () => {
    const { url, replica } = await opened.serve({
      around: (replica) =>
        withEndAll(replica, async (options) => {
          await new Promise((resolve) => setTimeout(resolve, 3 * SHORT_MS))
          return replica.endAll(options)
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
