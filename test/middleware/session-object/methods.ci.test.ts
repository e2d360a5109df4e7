/** Saving, destroying and replacing a request's session, in the middleware that all adapters share. */
import { expect, it } from 'vitest'
import { all, browse, twoRegions } from '#support/adapters/visits.js'

it('the middleware begins a new session after `destroy` in the same request', async () => {
  const { eu } = await twoRegions()
  const browser = browse({ sessions: eu })
  await browser.visit((session) => Object.assign(session, { user: 'ada' }))
  await browser.visit(async (session) => {
    await session.destroy()
    session.flash('info', 'Goodbye')
  })
  expect(await browser.visit((session) => [session.user, session.flash('info')])).toEqual([undefined, ['Goodbye']])
})

it('a library cannot store data on the session methods, which all sessions share', async () => {
  const { eu } = await twoRegions()
  const browser = browse({ sessions: eu })
  await browser.visit((session) => {
    expect(() => Object.assign(session.save, { info: ['of this user'] })).toThrow('INVALID_DATA')
    Object.assign(session.flash, { info: ['of this user'] })
  })
  expect(await browse({ sessions: eu }).visit((session) => ({ ...session.flash }))).toEqual({})
})

it("assigning an object replaces the session's data, and assigning null ends the session", async () => {
  const { eu } = await twoRegions()
  const browser = browse({ sessions: eu })
  await browser.visit((session) => Object.assign(session, { a: 1, b: 2 }))
  await browser.visit(all, () => ({ b: 3 }))
  expect(await browser.visit(all)).toEqual({ b: 3 })
  await browser.visit(all, () => null)
  expect(await browser.visit(all)).toEqual({})
  expect(await eu.count()).toBe(0)
})

it('the middleware saves several times in one request, each time on top of the previous save', async () => {
  const { eu } = await twoRegions()
  const browser = browse({ sessions: eu, counters: ['/views'] })
  await browser.visit(async (session) => {
    session.views = 1
    const first = session.save()
    session.views = 2
    await Promise.all([first, session.save()])
    session.views = 3
  })
  expect(await browser.visit((session) => session.views)).toBe(3)
  expect(await eu.count()).toBe(1)
})
