/** @fastify/session and koa-session during a partition, with cookies that their region does not know. */
import { afterEach, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, regionsOf } from '#support/adapters/express-app.js'
import { FRAMEWORKS, type Framework, type Route, underKoa } from '#support/adapters/frameworks.js'

afterEach(closeOpened)

const ROUTES: Record<string, Route> = {
  '/': ({ fields }) => ({ user: fields.user }),
  '/login': async (held) => {
    await held.regenerate()
    held.fields.user = 'ada'
  },
  '/logout': (held) => held.destroy(),
}

const apart = async (framework: Framework) => {
  const regions = await regionsOf(['eu', 'us'], {
    consistency: { timeout: '20ms' },
  })
  const eu = await framework(regions.eu, ROUTES)
  const us = await framework(regions.us, ROUTES)
  await regions.cut('eu', 'us')
  const userOfEu = async () => {
    const browser = new Browser()
    await browser.json('GET', `${eu}/login`)
    return browser
  }
  return { regions, eu, us, userOfEu }
}

it.each(FRAMEWORKS)('%s logs users in whose cookies the region does not know', async (_, framework) => {
  const { us, userOfEu } = await apart(framework)
  const browser = await userOfEu()
  await browser.json('GET', `${us}/login`)
  expect(await browser.json('GET', `${us}/`)).toEqual({ user: 'ada' })
})

it('a logout of koa-session stores nothing without a cookie, and ends an unknown one', async () => {
  const { regions, eu, us, userOfEu } = await apart(underKoa())
  for (const path of ['/logout', '/login']) await new Browser().json('GET', us + path)
  expect(regions.us.status().tombstones).toBe(0)
  const browser = await userOfEu()
  await browser.copy().json('GET', `${us}/logout`)
  regions.heal('eu', 'us')
  await regions.settled()
  expect(await browser.json('GET', `${eu}/`)).toEqual({})
})
