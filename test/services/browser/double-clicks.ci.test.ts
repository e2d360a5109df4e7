/** Impatient visitors in all six shops of examples/, on a fast and a slow network. */
import { setTimeout as pause } from 'node:timers/promises'
import type { Locator, Page } from 'playwright-core'
import { describe, expect, it, onTestFinished } from 'vitest'
import { emptyProject, startProject } from '#support/adapters/project.js'
import { appDependencies, CI_APPS } from '#support/installs/frameworks.js'
import { hasChromium, useChromium } from '#support/pages/chromium.js'
import { copyExample, prepareShop, SHOP_NAMES } from '#support/pages/example-shops.js'
import { canRunOidc, startOidcShop } from '#support/pages/oidc-shop.js'
import { click, goShoppingPlainly, showsCart } from '#support/pages/shopping.js'
import { startSlowProxy } from '#support/pages/slow-proxy.js'
import { EVERYTHING } from '#support/runs.js'

type Timing = readonly [roundTripMs: number, gapMs: number]

const range = (roundTripMs: number, lastGapMs: number, stepMs: number): Timing[] =>
  Array.from({ length: lastGapMs / stepMs }, (_, index) => [roundTripMs, (index + 1) * stepMs])

/** The second click comes before the login's answer, during its redirect, and on the next page. */
const TIMINGS: readonly Timing[] = EVERYTHING
  ? [...range(0, 400, 100), ...range(200, 1_000, 50)]
  : [
      [200, 100],
      [200, 300],
      [0, 400],
    ]
/** A login at a provider has two more redirects. */
const OIDC_TIMINGS: readonly Timing[] = EVERYTHING ? TIMINGS : [...TIMINGS.slice(1), [200, 550]]

/** Clicks twice at the same place, whatever is there by then. */
const doubleClick = async (target: Locator, gapMs: number) => {
  await target.hover()
  const { mouse } = target.page()
  const press = (clickCount: number) => Promise.all([mouse.down({ clickCount }), mouse.up({ clickCount })])
  await Promise.all([press(1), pause(gapMs).then(() => press(2))])
}

const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true })

const prepareFramework = async (name: 'next' | 'sveltekit') => {
  // These are the packages of the framework's other tests, so that they are installed only once.
  const versions = appDependencies(`test/support/apps/${name}`, CI_APPS[name])
  const project = hasChromium ? await emptyProject(name, versions) : undefined
  if (project) await copyExample(name, project)
  return [name, project] as const
}
const frameworks = [await prepareFramework('next'), await prepareFramework('sveltekit')]

describe.runIf(hasChromium)(
  '[EXAMPLE-1] a double click on "Log in" logs in, and keeps the cart',
  { timeout: EVERYTHING ? 1_800_000 : 600_000 },
  () => {
    const open = useChromium()

    /** Runs a visit for each timing, in a new profile that has tea in its cart. */
    const visitEach = async (
      origins: readonly string[],
      timings: readonly Timing[],
      visit: (page: Page, clickTwice: (target: Locator) => Promise<void>, timing: string) => Promise<void>,
    ) => {
      const proxy = await startSlowProxy(origins)
      for (const [roundTripMs, gapMs] of timings) {
        const page = await open(origins[0]!, {
          origins,
          proxy: proxy.settings,
          expectedErrors: /WebSocket|status of 400/,
        })
        await click(page, 'Add Tea')
        await showsCart(page, '1 × Tea')
        const clickTwice = async (target: Locator) => {
          proxy.setRoundTrip(roundTripMs)
          await doubleClick(target, gapMs)
          await proxy.rest()
          proxy.setRoundTrip(0)
        }
        await visit(page, clickTwice, `${gapMs} ms apart, at a round trip of ${roundTripMs} ms`)
        await page.close()
      }
    }

    /** Expects the user and the cart on the page that the clicks lead to, and after a reload. */
    const expectLoggedIn = async (page: Page, timing: string) => {
      const expected = /Logged in as ada.*1 × Tea/s
      await expect.poll(() => page.innerText('body'), { message: timing, timeout: 20_000 }).toMatch(expected)
      await page.reload()
      expect(await page.innerText('body'), timing).toMatch(expected)
    }

    const logInImpatiently = (url: string) =>
      visitEach([url], TIMINGS, async (page, clickTwice, timing) => {
        await page.getByLabel('Name').fill('ada')
        await clickTwice(button(page, 'Log in'))
        await expectLoggedIn(page, timing)
      })

    it.each(SHOP_NAMES)('in examples/%s', async (name) => {
      const start = await prepareShop(name)
      await logInImpatiently((await start()).urls[0]!)
    })

    for (const [name, project] of frameworks)
      it.runIf(project)(`in examples/${name}, which also works without JavaScript`, async () => {
        const { url, stop } = await startProject(project!)
        onTestFinished(stop)
        await goShoppingPlainly(open, url)
        await logInImpatiently(url)
      })

    it.runIf(canRunOidc)(
      'in examples/oidc, also at the second factor, and a double logout ends at the shop',
      async () => {
        const { APP_URL, ISSUER } = await startOidcShop()
        await visitEach([APP_URL, ISSUER], OIDC_TIMINGS, async (page, clickTwice, timing) => {
          for (const name of ['Log in', 'Add a second factor']) {
            await clickTwice(page.getByRole('link', { name }))
            await page.getByLabel('Name').fill('ada')
            await clickTwice(button(page, 'Log in'))
            await expectLoggedIn(page, `${name}, ${timing}`)
          }
          expect(await page.evaluate("fetch('/api/profile').then((answer) => answer.json())")).toMatchObject({
            acr: 'mfa',
          })
          await click(page, 'Log out')
          await page.getByText('Log out at the provider?').waitFor()
          await clickTwice(button(page, 'Log out'))
          await expect.poll(() => page.innerText('body'), { message: timing, timeout: 20_000 }).toMatch(/Logged out/)
        })
      },
    )
  },
)
