/** Logins and logouts that the middleware detects by its option `subject`. */
import type { SessionApi } from '@sojourn/core'
import { expect, it } from 'vitest'
import { all, browse, twoRegions } from '#support/adapters/visits.js'

it('[WEB-3] removing the user from a session ends it, and the other data moves to a new session', async () => {
  const { eu } = await twoRegions()
  const browser = browse({ sessions: eu, subject: (session) => session.user })
  await browser.visit((session) => Object.assign(session, { user: 'ada', theme: 'dark' }))
  const handle = (await browser.visit((session) => session.handle)) as Parameters<SessionApi['isLive']>[0]
  await browser.visit((session) => {
    delete session.user
  })
  expect(await eu.isLive(handle)).toBe(false)
  expect(await browser.visit(all)).toEqual({ theme: 'dark' })
})

it('the middleware logs a user in even if the anonymous session has just ended', async () => {
  const { eu } = await twoRegions()
  const browser = browse({ sessions: eu, subject: (session) => session.user })
  await browser.visit((session) => Object.assign(session, { cart: { tea: 1 } }))
  await browser.visit(async (session) => {
    await eu.end(session.id!)
    session.user = 'ada'
  })
  expect(await browser.visit(all)).toEqual({ user: 'ada', cart: { tea: 1 } })
})
