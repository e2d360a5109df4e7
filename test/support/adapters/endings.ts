/** The contract for the end of a request: however it ends, its changes are saved or reported. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { openRegions } from '../regions/region.js'
import { until } from '../until.js'
import { Browser } from './browser.js'
import type { StartApp } from './contract.js'

/** The framework has no such ending, or the manual tells apps to call `save` there. */
type Outcome = 'saved' | 'reported' | 'not possible' | 'needs save'

/** The endings of test/support/apps/routes.mjs, with their usual outcomes. */
const ENDINGS = {
  return: 'saved',
  'thrown-error': 'saved',
  'thrown-redirect': 'not possible',
  'thrown-refusal': 'not possible',
  'finished-stream': 'saved',
  'failed-stream': 'saved',
  'cancelled-stream': 'saved',
  'after-cancel': 'saved',
} as const

export type Endings = { readonly [name in keyof typeof ENDINGS]?: Outcome } & {
  /** False if the app must call `save` for a new cookie. */
  readonly setsCookies?: boolean
}

/** Sends a request, and takes the client's steps of its ending. */
const runEnding = async (url: string, browser: Browser, name: string, query = ''): Promise<Response> => {
  const response = await browser.request('GET', `${url}/end/${name}${query}`, undefined, {}, 'manual')
  if (!/stream|cancel/.test(name)) return response
  const reader = response.body!.getReader()
  await reader.read()
  if (name === 'after-cancel') await reader.cancel()
  await new Browser().json('GET', `${url}/?of=2&gate=${name}`)
  const next = await reader.read().catch(() => 'failed')
  if (name === 'failed-stream') expect(next).toBe('failed')
  else await reader.cancel()
  return response
}

/** @param start an app that answers with `respondTo`, and has the option `onDropped` of routes.mjs */
export const describeEndings = (name: string, start: StartApp, { setsCookies = true, ...own }: Endings = {}): void => {
  describe(`the end of a request in ${name}`, () => {
    let regions: Awaited<ReturnType<typeof openRegions<'eu'>>>
    let app: Awaited<ReturnType<StartApp>>
    beforeAll(async () => {
      regions = await openRegions(['eu'])
      app = await start(regions.eu)
    })
    afterAll(async () => {
      await app?.stop()
      await regions?.close()
    })

    const get = (browser: Browser, path: string) => browser.json('GET', app.url + path)
    const droppedCount = async (): Promise<number> => (await get(new Browser(), '/dropped')).count
    const loggedIn = async () => {
      const browser = new Browser()
      await get(browser, '/login?name=ada')
      return browser
    }
    const withOutcome = (outcome: Outcome) =>
      Object.entries({ ...ENDINGS, ...own }).flatMap(([ending, each]) => (each === outcome ? [ending] : []))

    it.each(withOutcome('saved'))('a change is saved at the ending "%s"', async (ending) => {
      const [browser, dropped] = [await loggedIn(), await droppedCount()]
      await runEnding(app.url, browser, ending)
      await until(async () => (await get(browser, '/')).before.mark === ending, 'the change')
      expect(await droppedCount()).toBe(dropped)
    })

    for (const ending of withOutcome('reported'))
      it(`a change is reported, and not saved, at the ending "${ending}"`, async () => {
        const [browser, dropped] = [await loggedIn(), await droppedCount()]
        await runEnding(app.url, browser, ending)
        expect([await droppedCount(), (await get(browser, '/')).before]).toEqual([dropped + 1, { user: 'ada' }])
      })

    it.each(['return', 'finished-stream'])('deleting the user logs out at the ending "%s"', async (ending) => {
      const browser = await loggedIn()
      const [{ handle }, copy] = [await get(browser, '/'), browser.copy()]
      await runEnding(app.url, browser, ending, '?logout')
      await until(async () => !(await regions.eu.isLive(handle)), 'the logout')
      expect((await get(copy, '/')).before).toEqual({})
    })

    it.each(withOutcome('saved').filter((ending) => ending !== 'after-cancel'))(
      `a visitor's first change gets its cookie, or is reported, at the ending "%s"`,
      async (ending) => {
        const [browser, dropped] = [new Browser(), await droppedCount()]
        await runEnding(app.url, browser, ending)
        if (setsCookies && !ending.endsWith('stream'))
          expect((await get(browser, '/')).before).toEqual({ mark: ending })
        else await until(async () => (await droppedCount()) === dropped + 1, 'the report')
      },
    )
  })
}
