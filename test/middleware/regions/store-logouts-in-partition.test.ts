/** `SojournStore` in a region that a login has not reached. */
import type { RequestHandler } from 'express'
import { afterEach, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, regionsOf, serve, show } from '#support/adapters/express-app.js'

afterEach(closeOpened)

const logout: RequestHandler = (req, res, next) => req.session.destroy((error) => (error ? next(error) : res.json({})))

it('a logout during a partition ends the session of the cookie, although express-session has replaced its id', async () => {
  const regions = await regionsOf(['eu', 'us'])
  const routes = { '/': show, '/login': login, '/logout': logout }
  const [eu, us] = [await serve(regions.eu, routes), await serve(regions.us, routes)]
  await regions.cut('eu', 'us')
  const browser = new Browser()
  await browser.json('GET', `${eu.url}/login`)
  const thief = browser.copy()
  await browser.json('GET', `${us.url}/logout`)
  expect(await thief.json('GET', eu.url)).toMatchObject({ user: 'ada' })
  regions.heal('eu', 'us')
  await regions.settled()
  for (const { url } of [eu, us]) expect(await thief.json('GET', url)).not.toHaveProperty('user')
})

it('during a partition, a logout without a cookie stores nothing, and an unknown cookie stops no login or logout', async () => {
  const regions = await regionsOf(['eu', 'us'])
  const regenerate: RequestHandler = (req, res, next) =>
    req.session.regenerate((error) => (error ? next(error) : res.json('new')))
  const tryLogout: RequestHandler = (req, res) => req.session.destroy((error) => res.json(error?.code ?? 'bye'))
  const routes = { '/login': login, '/logout': tryLogout, '/regenerate': regenerate }
  const [eu, us] = [await serve(regions.eu, routes), await serve(regions.us, routes)]
  await regions.cut('eu', 'us')
  expect(await new Browser().json('GET', `${us.url}/logout`)).toBe('bye')
  expect(regions.us.status().tombstones).toBe(0)
  const answers = []
  for (const path of ['/logout', '/logout', '/regenerate']) {
    const browser = new Browser()
    await browser.json('GET', `${eu.url}/login`)
    answers.push(await browser.json('GET', us.url + path))
  }
  expect(answers).toEqual(['bye', 'bye', 'new'])
  expect(regions.us.status().tombstones).toBe(3)
})
