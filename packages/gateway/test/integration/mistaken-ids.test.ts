/** Calls over HTTP that have a cookie or a handle in place of an id. */
import { connect } from '@sojourn/client/edge'
import { sessionCookie } from '@sojourn/identity'
import { afterEach, describe, expect, it } from 'vitest'
import { ADMIN_TOKEN, ROUTES, serveHttp } from '#support/regions/http-calls.js'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

const SIGNATURE = 'a+b/'.padEnd(43, 'c')
const keys = ['a key for the cookies of this test, 0123456789']

describe.each(ROUTES)('POST %s', (route) => {
  const refusal = (text: string) => ({
    status: route === '/calls' ? 200 : 400,
    error: { code: 'INVALID_OPTION', option: 'id', message: expect.stringContaining(text) },
  })

  it.each([undefined, 'an-id-of-the-app'])('a cookie is refused with the remedy (id: %s)', async (id) => {
    const { call, replica } = await serveHttp(opened)
    const session = await replica.create({}, { id })
    const unsigned = sessionCookie().attributes(session, { after: session.written }).value
    const signed = sessionCookie({ keys }).attributes(session).value
    const { written } = session
    const spareMarker = 's0123abcd.'
    const middlewareCookies = [undefined, written, spareMarker, spareMarker + written].flatMap((after) =>
      [{}, { keys }].map((options) => sessionCookie(options).attributes(session, { after, issuedAt: 1e12 }).value),
    )
    const cookies = [
      ...middlewareCookies,
      unsigned,
      unsigned.replace('!', '%21'),
      unsigned.replace('!', ':'),
      `${unsigned.replace('!', ':')}:${'s'.repeat(43)}`,
      `theme=dark; __Host-sid=${signed}; seen=1`,
      encodeURIComponent(`s:${session.id}.${SIGNATURE}`),
      `${session.id}.${SIGNATURE}`,
      ...(id ? [] : [`__Host-sid=${session.id}`, `__Host-sid=${session.id}:${written}`]),
    ]
    for (const cookie of cookies) {
      const answer = await call(route, 'end', { id: cookie })
      expect(answer, cookie).toMatchObject(refusal('up to the first "!"'))
      expect(answer.error.message).not.toContain(session.id)
    }
    for (const name of ['get', 'touch', 'rotate', 'endOthers'])
      expect(await call(route, name, { id: signed }), name).toMatchObject(refusal('is a cookie'))
    expect(await call(route, 'update', { id: signed, patch: {} })).toMatchObject(refusal('is a cookie'))
    expect(await replica.get(session.id)).toBeDefined()
  })

  it('a cookie is refused if the id in it is encoded, or if Sojourn made it for a session that has ended', async () => {
    const { call, replica } = await serveHttp(opened)
    const own = await replica.create({}, { id: 'ada@acme' })
    const ended = await replica.create({})
    await replica.end(ended.id)
    const cookies = [own, ended].map((session) => sessionCookie().attributes(session, { after: own.written }).value)
    for (const id of [...cookies, encodeURIComponent(`s:${own.id}.${SIGNATURE}`)])
      expect(await call(route, 'end', { id }), id).toMatchObject(refusal('is a cookie'))
  })

  it('a missing id that only has the shape of a cookie is just missing', async () => {
    const { call } = await serveHttp(opened)
    for (const id of ['a!!b', 'tenant!!42', 'u%21%21x', `s:acme.${SIGNATURE}`, `t!${'a'.repeat(32)}.1`]) {
      expect((await call(route, 'end', { id })).result, id).toBe(false)
      expect((await call(route, 'update', { id, patch: {} })).error.code, id).toBe('SESSION_NOT_FOUND')
    }
  })

  it('the handle of a live session is named as such', async () => {
    const { call, replica } = await serveHttp(opened)
    const { handle } = await replica.create({})
    for (const name of ['get', 'end'])
      expect(await call(route, name, { id: handle })).toMatchObject(refusal('call endHandle'))
    expect(await replica.isLive(handle)).toBe(true)
  })

  it("an app's own ids work, even if they look like a cookie or a handle", async () => {
    const { call, replica } = await serveHttp(opened)
    const other = await replica.create({})
    const hex = '0f'.repeat(16)
    const usualIds = [hex, `sess:${hex}.1798070400`, 'a!b!c', `${other.id}:csrf`, `header.claims.${'s'.repeat(43)}`]
    for (const id of [...usualIds, `${other.id}!${other.written}`]) {
      await replica.create({}, { id })
      expect((await call(route, 'end', { id })).result, id).toBe(true)
    }
    for (const id of usualIds) expect((await call(route, 'end', { id })).result, id).toBe(false)
  })
})

it('the fetch client finds no session for a cookie, like a client with a socket', async () => {
  const { port, replica } = await serveHttp(opened)
  const client = opened.add(await connect({ url: `http://127.0.0.1:${port}`, token: ADMIN_TOKEN, timeout: '2m' }))
  const { id, written } = await replica.create({})
  expect(await client.get(`${id}!${written}`)).toBeUndefined()
})
