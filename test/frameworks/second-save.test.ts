/** A request that saves twice, while other requests change the same object. */
import { type AppSession, SessionMiddleware } from '@sojourn/middleware'
import { expect, onTestFinished, test } from 'vitest'
import { openRegions } from '#support/regions/region.js'

type Handler = (session: AppSession) => unknown

const nothing: Handler = () => {}
const edit: Handler = (session) => Object.assign(session.user, { theme: 'dark' })
const replace: Handler = (session) => Object.assign(session, { user: { name: 'bob' } })

test.each<[string, Handler, Handler, object]>([
  ['stays after an edit', edit, nothing, { name: 'ada', theme: 'dark', visits: 1, role: 'admin' }],
  ['is lost after an edit and a replacement', edit, replace, { name: 'bob' }],
  ['is lost after a replacement before the first save', replace, nothing, { name: 'bob' }],
  ['is lost after a replacement between the saves', nothing, replace, { name: 'bob' }],
])('[DOC-7] the second edit of an object %s by another request', async (_, beforeFirstSave, betweenSaves, expected) => {
  const regions = await openRegions(['eu'])
  onTestFinished(() => regions.close())
  const keys = ['signs the cookies of the tests, at length']
  const middleware = new SessionMiddleware({ sessions: regions.eu, cookie: { keys } })
  let cookie = ''
  const request = async (handler: Handler) => {
    const visit = await middleware.open({ method: 'GET', headers: { cookie } })
    const result = await handler(visit.session)
    cookie = (await visit.close())[0]?.split(';')[0] ?? cookie
    return result
  }

  await request((session) => Object.assign(session, { user: { name: 'ada' } }))
  await request(async (session) => {
    session.user.visits = 1
    await request(beforeFirstSave)
    await session.save()
    await request(betweenSaves)
    session.user.role = 'admin'
  })
  expect(await request(({ user }) => ({ ...user }))).toEqual(expected)
})
