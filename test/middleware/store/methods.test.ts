/** The methods of `SojournStore`, called with callbacks and with promises. */

import { isSojournError, sessionKey } from '@sojourn/core'
import { SojournStore } from '@sojourn/middleware/express'
import session, { type SessionData } from 'express-session'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { closeOpened, MINUTE_MS, regionsOf } from '#support/adapters/express-app.js'
import { isEmbedded } from '#support/regions/entry-point.js'
import { steppedClock } from '#support/regions/region.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

/** The same call by callback and by promise. */
const ways = {
  callback: <T>(call: (callback?: (error: unknown, value?: T) => void) => Promise<T>): Promise<T | undefined> =>
    new Promise((resolve, reject) => {
      void call((error, value) => (error ? reject(error) : resolve(value)))
    }),
  promise: <T>(call: (callback?: (error: unknown, value?: T) => void) => Promise<T>): Promise<T | undefined> => call(),
}

const data = (fields: Record<string, unknown>) => ({ cookie: new session.Cookie(), fields }) as SessionData

describe.each(Object.entries(ways))('SojournStore called by %s', (_name, by) => {
  it('SojournStore implements set, get, length, destroy, clear, and an `all` that returns no ids', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu })
    expect(await by((done) => store.get('a', done))).toBeNull()
    await by((done) => store.set('a', data({ n: 1 }), done))
    await by((done) => store.set('b', data({ n: 2 }), done))
    expect(await by((done) => store.get('a', done))).toMatchObject({ fields: { n: 1 }, cookie: { path: '/' } })
    expect(await by((done) => store.length(done))).toBe(2)
    const all = (await by((done) => store.all(done))) as SessionData[]
    expect(all.map(({ fields }) => fields?.n).sort()).toEqual([1, 2])
    expect(JSON.stringify(all)).not.toContain(sessionKey('a'))
    await by((done) => store.destroy('a', done))
    expect(await by((done) => store.get('a', done))).toBeNull()
    // An ended id cannot be used again, and the caller gets an error.
    const error = await by((done) => store.set('a', data({ n: 3 }), done)).catch((caught: unknown) => caught)
    expect(error).toMatchObject({ code: 'SESSION_EXISTS', state: 'ended' })
    expect(await by((done) => store.get('a', done))).toBeNull()
    await by((done) => store.clear(done))
    expect(await by((done) => store.length(done))).toBe(0)
  })

  it('touch renews a live session, and never creates one', async () => {
    const clock = steppedClock()
    const { eu } = await regionsOf(['eu'], { ports: { clock }, session: { idleTimeout: '10m' } })
    const store = new SojournStore({ sessions: eu })
    await by((done) => store.set('a', data({ n: 1 }), done))
    clock.advance(9 * MINUTE_MS)
    await by((done) => store.touch('a', data({ n: 99 }), done))
    clock.advance(9 * MINUTE_MS)
    expect(await by((done) => store.get('a', done))).toMatchObject({ fields: { n: 1 } })
    clock.advance(11 * MINUTE_MS)
    await by((done) => store.touch('a', data({ n: 99 }), done))
    await by((done) => store.touch('b', data({ n: 99 }), done))
    expect(await by((done) => store.all(done))).toEqual([])
  })

  it('SojournStore delivers a failure to the caller with its error code', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu })
    await eu.close()
    const error = await by((done) => store.get('a', done)).catch((caught: unknown) => caught)
    expect(isSojournError(error, isEmbedded ? 'REPLICA_CLOSED' : 'CLIENT_CLOSED')).toBe(true)
  })
})

describe('exceptions in store callbacks', () => {
  const failure = new Error('of the application')

  it.each(['get', 'touch', 'destroy', 'length'] as const)(
    'an exception in a store callback is passed to the same callback as its error argument: %s',
    async (name) => {
      const { eu } = await regionsOf(['eu'])
      const store = new SojournStore({ sessions: eu })
      const errors: unknown[] = []
      const heard = new Promise<void>((resolve) => {
        const callback = (error: unknown) => {
          errors.push(error)
          if (errors.length === 1) throw failure
          resolve()
        }
        if (name === 'length') void store.length(callback)
        else if (name === 'touch') void store.touch('a', data({ n: 1 }), callback)
        else void store[name]('a', callback)
      })
      await heard
      expect(errors).toEqual([null, failure])
    },
  )

  it('a store callback that throws twice causes an uncaught exception, and is not called a third time', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu })
    const thrown: unknown[] = []
    const before = process.listeners('uncaughtException')
    process.removeAllListeners('uncaughtException')
    process.on('uncaughtException', (error) => thrown.push(error))
    const callback = vi.fn(() => {
      throw failure
    })
    await store.get('a', callback)
    await until(() => thrown.length > 0, 'what the callback throws to surface')
    process.removeAllListeners('uncaughtException')
    for (const listener of before) process.on('uncaughtException', listener)
    expect(thrown).toEqual([failure])
    expect(callback).toHaveBeenCalledTimes(2)
  })
})
