/** Logouts and logins with cookies that no region has issued, while a peer is away. */
import { randomBytes } from 'node:crypto'
import { sessionHandler } from 'sojourn/fetch'
import { expect, it } from 'vitest'
import { openRegions } from '#support/simulation/virtual-regions.js'

const randomPart = () => randomBytes(16).toString('base64url')
const madeUp = (name: string) => `${name}=${randomPart()}.${randomPart()}`

it('a request leaves one tombstone at most, and beyond the limit users still log in and out', async () => {
  await using regions = await openRegions(['eu', 'us'], { limits: { maxUnknownEndsPerDay: 2 } })
  const { eu } = regions
  const known = await eu.create({})
  await regions.cutAll()
  const drops: string[] = []
  const handle = sessionHandler(
    { sessions: eu, cookie: {}, onDropped: (reason) => drops.push(reason) },
    async ({ url }, session) => {
      await (url.endsWith('login') ? session.regenerate() : session.destroy())
      return new Response()
    },
  )
  const send = (path: string, ...cookies: string[]) =>
    handle(new Request(`https://shop.test/${path}`, { headers: { cookie: cookies.join('; ') } }))
  const junk = () => ['__Host-sid', '__Host-sid', '__Host-sid-guest'].map(madeUp)

  await send('logout')
  await send('logout', ...junk())
  expect(eu.status().tombstones).toBe(1)
  await send('logout', ...junk())
  expect((await send('logout', ...junk())).status).toBe(503)
  expect(drops).toEqual([])
  expect([(await send('login', ...junk())).status, drops]).toEqual([200, ['logout']])
  await send('logout', `__Host-sid=${known.id}`, madeUp('__Host-sid-guest'))
  expect([await eu.get(known.id), eu.status().tombstones]).toEqual([undefined, 3])
})
