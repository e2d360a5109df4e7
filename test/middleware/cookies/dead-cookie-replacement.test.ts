/** A visitor's session replaces a dead cookie, and goes into the spare one if the cookie may stand for a login. */
import type { Session, SessionApi } from '@sojourn/core'
import { sessionHandler } from 'sojourn/fetch'
import { expect, it } from 'vitest'
import { steppedClock } from '#support/regions/regions.js'
import { openRegions } from '#support/simulation/virtual-regions.js'

const MAIN = '__Host-sid'
const SPARE = '__Host-sid-guest'

/** Stores a visitor's data, and returns the name of the response's first cookie. */
const cookieAfterWrite = async (sessions: SessionApi, cookie: string) => {
  const handle = sessionHandler({ sessions, cookie: {} }, (_, session) =>
    Response.json(Object.assign(session, { code: 7 })),
  )
  const response = await handle(new Request('https://shop.test/', { headers: { cookie } }))
  return response.headers.getSetCookie()[0]?.split('=')[0]
}

it.each<[string, string, string, (sessions: SessionApi, session: Session) => Promise<unknown>]>([
  ['a logout everywhere', MAIN, MAIN, (sessions) => sessions.endSubject('ada')],
  ['a revocation', MAIN, MAIN, (sessions, { handle }) => sessions.endHandle(handle, { reason: 'revoked' })],
  ['a logout or regenerate', SPARE, MAIN, (sessions, { id }) => sessions.end(id)],
  ['a login', SPARE, SPARE, (sessions, { id }) => sessions.elevate(id, { subject: 'ada' })],
  ['a rotation', SPARE, SPARE, (sessions, { id }) => sessions.rotate(id, { grace: 0 })],
])("just after %s, a visitor's session goes into %s, and after a minute into %s", async (_, name, laterName, end) => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu', 'us'], { ports: { clock } })
  const session = await regions.eu.create({}, { subject: 'ada', write: 'all' })
  clock.advance(90_000)
  await end(regions.eu, session)
  await regions.settled()
  expect(await cookieAfterWrite(regions.eu, `${MAIN}=${session.id}`)).toBe(name)
  clock.advance(61_000)
  for (const region of [regions.eu, regions.us])
    expect(await cookieAfterWrite(region, `${MAIN}=${session.id}`)).toBe(laterName)
})

it('an expired or unknown cookie is replaced only if every region has answered', async () => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu', 'us'], { ports: { clock } })
  const { id } = await regions.eu.create({}, { idleTimeout: '1m', write: 'all' })
  const names = () => Promise.all([id, 'unknown'].map((value) => cookieAfterWrite(regions.eu, `${MAIN}=${value}`)))
  await regions.cutAll()
  clock.advance(180_000)
  expect(await names()).toEqual([SPARE, SPARE])
  regions.heal('eu', 'us')
  await regions.settled()
  expect(await names()).toEqual([MAIN, MAIN])
})

it("a dead cookie stays if a login has just replaced the id in the request's spare cookie", async () => {
  await using regions = await openRegions(['eu'])
  const { id } = await regions.eu.create({})
  await regions.eu.elevate(id, { subject: 'ada' })
  expect(await cookieAfterWrite(regions.eu, `${MAIN}=unknown; ${SPARE}=${id}`)).toBe(SPARE)
})
