/** @fastify/session and koa-session during a partition, with cookies that their region does not know. */
import { afterEach, expect, it, vi } from 'vitest'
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
    limits: { maxUnknownEndsPerDay: 1 },
    consistency: { timeout: '20ms' },
  })
  const drops: string[] = []
  const eu = await framework(regions.eu, ROUTES)
  const us = await framework(regions.us, ROUTES, { onDropped: (reason) => drops.push(reason) })
  await regions.cut('eu', 'us')
  const userOfEu = async () => {
    const browser = new Browser()
    await browser.json('GET', `${eu}/login`)
    return browser
  }
  return { regions, drops, eu, us, userOfEu }
}

it.each(FRAMEWORKS)(
  'beyond the limit, %s logs users in, and reports each logout that is not stored',
  async (_, framework) => {
    const { drops, us, userOfEu } = await apart(framework)
    for (let count = 0; count < 3; count++) {
      const browser = await userOfEu()
      await browser.json('GET', `${us}/login`)
      expect(await browser.json('GET', `${us}/`)).toEqual({ user: 'ada' })
    }
    expect(drops).toEqual(['logout', 'logout'])
  },
)

it('a logout of koa-session stores nothing without a cookie, and ends an unknown one or fails', async () => {
  const { regions, eu, us, userOfEu } = await apart(underKoa())
  for (const path of ['/logout', '/login']) await new Browser().json('GET', us + path)
  expect(regions.us.status().tombstones).toBe(0)
  const browser = await userOfEu()
  await browser.copy().json('GET', `${us}/logout`)
  using logged = vi.spyOn(console, 'error').mockImplementation(() => {})
  await expect((await userOfEu()).json('GET', `${us}/logout`)).rejects.toThrow()
  expect(logged).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('OVERLOADED: the logout was not stored'))
  regions.heal('eu', 'us')
  await regions.settled()
  expect(await browser.json('GET', `${eu}/`)).toEqual({})
})
