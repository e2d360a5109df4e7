/** A session that the session API has written, read through express-session. */
import { afterEach, expect, it } from 'vitest'
import { closeOpened, login, regionsOf, serve, show } from '#support/adapters/express-app.js'

afterEach(closeOpened)

it('a stored session without a `cookie` object gets the cookie settings of express-session', async () => {
  const { eu } = await regionsOf(['eu'])
  const routes = { '/login': login, '/': show }
  const cookie = { maxAge: 60_000, sameSite: 'strict' } as const
  const { url, errors } = await serve(eu, routes, { session: { cookie, rolling: true } })
  const response = await fetch(`${url}/login`)
  const { id } = (await response.json()) as { id: string }
  await eu.replace(id, { user: 'ada' })
  const next = await fetch(url, { headers: { cookie: response.headers.get('set-cookie')!.split(';')[0]! } })
  expect([await next.json(), errors]).toEqual([{ user: 'ada', id }, []])
  expect(next.headers.get('set-cookie')).toMatch(/Expires=.*SameSite=Strict/)
})
