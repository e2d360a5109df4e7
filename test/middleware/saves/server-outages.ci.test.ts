/** Requests while the server of the sessions is unreachable, or dies. */
import { SojournError } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { all, browse, twoRegions } from '#support/adapters/visits.js'

it('with guestsWhenAway, the middleware treats users as anonymous during an outage, and saves nothing for them', async () => {
  const { eu } = await twoRegions()
  const browser = browse({ sessions: eu, guestsWhenAway: true })
  await browser.visit((session) => Object.assign(session, { name: 'Ada' }))
  const away = { create: eu.create, open: () => Promise.reject(new SojournError('UNAVAILABLE', 'no server')) }
  browser.move(Object.assign(Object.create(eu), away))
  const before = await eu.count()
  expect(await browser.visit((session) => ({ ...session, ...Object.assign(session, { name: 'guest' }) }))).toEqual({
    name: 'guest',
  })
  expect(await eu.count()).toBe(before)
  browser.move(eu)
  expect(await browser.visit(all)).toEqual({ name: 'Ada' })
})

it.each([
  ['before it was written', false],
  ['after it was written', true],
])('the middleware applies a write exactly once if the server dies %s', async (_when, isWritten) => {
  const { eu } = await twoRegions()
  const browser = browse({ sessions: eu, subject: (session) => session.user, counters: ['/count'] })
  const lossy = new Proxy(eu, {
    get(target, name) {
      if (/Now$/.test(String(name))) return undefined
      const value = Reflect.get(target, name, target)
      if (!/^(create|save|elevate|end)$/.test(String(name)))
        return typeof value === 'function' ? value.bind(target) : value
      return async (...args: unknown[]) => {
        if (!lost.has(name) && isWritten) await value.apply(target, args)
        if (lost.has(name)) return value.apply(target, args)
        lost.add(name)
        throw new SojournError('CONNECTION_LOST', 'the owner died', { mayHaveApplied: true })
      }
    },
  })
  const lost = new Set<string | symbol>()
  browser.move(lossy)
  await browser.visit((session) => Object.assign(session, { views: 1 }))
  await browser.visit((session) => Object.assign(session, { views: 2 }))
  await browser.visit((session) => Object.assign(session, { user: 'ada' }))
  expect(await browser.visit(all)).toEqual({ views: 2, user: 'ada' })
  lost.delete('save')
  await expect(browser.visit((session) => Object.assign(session, { count: 1 }))).rejects.toThrow('CONNECTION_LOST')
  expect(await browser.visit(all)).toEqual({ views: 2, user: 'ada', ...(isWritten && { count: 1 }) })
  await browser.visit((session) => session.destroy())
  expect(await browser.visit(all)).toEqual({})
  expect([...lost]).toEqual(['create', 'elevate', 'save', 'end'])
})
