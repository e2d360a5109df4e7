/** Logouts and logins with cookies that no region has issued, while a peer is away. */
import { randomBytes } from 'node:crypto'
import { sessionHandler } from 'sojourn/fetch'
import { expect, it } from 'vitest'
import { openRegions } from '#support/simulation/virtual-regions.js'

const randomPart = () => randomBytes(16).toString('base64url')
const madeUp = (name: string) => `${name}=${randomPart()}.${randomPart()}`

it('a request leaves one tombstone at most, and users log in and out with any number of such cookies', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { eu } = regions
  const known = await eu.create({})
  await regions.cutAll()
  const handle = sessionHandler({ sessions: eu, cookie: {} }, async ({ url }, session) => {
    await (url.endsWith('login') ? session.regenerate() : session.destroy())
    return new Response()
  })
  const send = (path: string, ...cookies: string[]) =>
    handle(new Request(`https://shop.test/${path}`, { headers: { cookie: cookies.join('; ') } }))
  const junk = () => ['__Host-sid', '__Host-sid', '__Host-sid-guest'].map(madeUp)

  await send('logout')
  await send('logout', ...junk())
  expect(eu.status().tombstones).toBe(1)
  await Promise.all(Array.from({ length: 4_200 }, () => eu.end(madeUp('').slice(1))))
  for (const path of ['logout', 'login']) expect((await send(path, ...junk())).status).toBe(200)
  await send('logout', `__Host-sid=${known.id}`, madeUp('__Host-sid-guest'))
  expect(await eu.get(known.id)).toBeUndefined()
})
