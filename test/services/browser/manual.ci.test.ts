/** Finding one's way in the manual's site: anchors, the history, the search and the link to the demo. */
import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { hasChromium, useChromium } from '#support/pages/chromium.js'
import { servePages } from '#support/pages/page-server.js'
import { until } from '#support/until.js'

const awaitAtTop = (page: Page, id: string) =>
  until(async () => Math.abs((await page.locator(`#${id}`).boundingBox())?.y ?? Infinity) < 100, `#${id} at the top`)

/** A smooth scroll goes on after its heading is near the top, and would add to the next position. */
const awaitRest = (page: Page) =>
  until(() => page.evaluate<boolean>('history.state?.scrollY === scrollY'), 'the position to be saved')

const awaitPosition = (page: Page, y: number) =>
  until(async () => Math.abs((await page.evaluate<number>('scrollY')) - y) < 2, `the position ${y}`)

describe.runIf(hasChromium)("the manual's site", () => {
  const open = useChromium()

  it('a pasted anchor scrolls in an open tab, and a reload and Back keep the position', async () => {
    const site = `${await servePages()}/manual/#`
    const page = await open(`${site}/getting-started`)
    await page.locator('article h1').waitFor()
    await page.goto(`${site}/getting-started?id=add-a-second-region`)
    await awaitAtTop(page, 'add-a-second-region')
    await awaitRest(page)
    await until(() => page.evaluate<boolean>('scrollTo(0, 500), history.state?.scrollY === 500'), 'the new position')
    await page.reload()
    await awaitPosition(page, 500)
    await page.goto(`${site}/how-it-works?id=a-session-is-a-crdt`)
    await awaitAtTop(page, 'a-session-is-a-crdt')
    await awaitRest(page)
    await page.goBack()
    await page.locator('#add-a-second-region').waitFor()
    await awaitPosition(page, 500)
    await page.goto(`${site}/expiry`)
    await awaitPosition(page, 0)
  })

  it('the search ranks a title first, shows no markup, and leads to the section', async () => {
    const page = await open(`${await servePages()}/manual/`)
    await page.locator('article h1').waitFor()
    await page.keyboard.press('/')
    await page.keyboard.type('add a region')
    const first = page.locator('.result').first()
    await first.getByText(/^Add a (\w+ )?region$/).waitFor()
    expect(Number(/(\d+) results/.exec(await page.getByRole('status').innerText())![1])).toBeLessThan(100)
    expect(await page.getByRole('search').innerText()).not.toMatch(/`|\*\*|<a /)
    await first.click()
    await awaitAtTop(page, page.url().split('?id=')[1]!)
  })

  it("the search understands a reader's words, covers every page, and ranks the users' pages first", async () => {
    const page = await open(`${await servePages()}/manual/`)
    const addresses = {
      'logging out everywhere': '#/logins?id=log-out-everywhere',
      'log a user out everywhere': '#/logins?id=log-out-everywhere',
      'sign out everywhere': '#/logins?id=log-out-everywhere',
      nextjs: '#/frameworks?id=nextjs',
      k8s: '#/servers?id=run-on-kubernetes',
      'max lifetime': /lifetime|#\/expiry\?/,
      'add a third region': /id=.*add-.*region/,
      changelog: '#/changelog?id=changelog',
      backup: '#/backup?',
    }
    for (const [query, address] of Object.entries(addresses)) {
      await page.getByRole('searchbox').fill(query)
      await page.getByRole('status').getByText('result').waitFor()
      expect
        .soft((await page.locator('.result').evaluateAll((all) => all[0]?.getAttribute('href'))) ?? '', query)
        .toMatch(address)
    }
  })

  it('Enter opens the first result, also if it comes before the pages are loaded', async () => {
    const page = await open(`${await servePages()}/manual/`)
    await page.locator('article h1').waitFor()
    const { promise: released, resolve: release } = Promise.withResolvers<void>()
    await page.route('**/logins.md', (route) => released.then(() => route.continue()))
    await page.getByRole('searchbox').fill('sign out everywhere')
    await page.keyboard.press('Enter')
    release()
    await awaitAtTop(page, 'log-out-everywhere')
    await page.getByRole('searchbox').fill('nextjs')
    await page.keyboard.press('Enter')
    await awaitAtTop(page, 'nextjs')
  })

  it('a page that cannot be loaded says so, and each link to it tries again', async () => {
    const page = await open(`${await servePages()}/manual/`, { expectedErrors: /ERR_INTERNET_DISCONNECTED/ })
    for (const [title, link, heading] of [
      ['Expiry', 'try again', 'Expiry'],
      ['Quorums', 'Quorums', 'Quorum reads'],
    ] as const) {
      const entry = page.locator('.sidebar-nav').getByRole('link', { name: title, exact: true })
      await entry.waitFor()
      await page.context().setOffline(true)
      await entry.click()
      await page.getByRole('heading', { name: 'This page could not be loaded' }).waitFor()
      await page.context().setOffline(false)
      await page.getByRole('link', { name: link, exact: true }).click()
      await page.getByRole('heading', { name: heading, level: 1 }).waitFor()
    }
  })

  it('the page "Getting started" links to the running demo', async () => {
    const page = await open(`${await servePages()}/manual/#/getting-started`)
    await page.getByRole('link', { name: 'open the demo' }).click()
    await page.getByRole('heading', { name: 'Try to lose a write' }).waitFor()
  })
})
