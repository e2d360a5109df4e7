/** The manual's site in a browser: its links, pictures, search and looks. */
import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { expectAccessible, hasChromium, useChromium } from '#support/pages/chromium.js'
import { servePages } from '#support/pages/page-server.js'
import { until } from '#support/until.js'

const PHONE = { width: 360, height: 740 }

const awaitHeading = (page: Page, name: string) => page.getByRole('heading', { name, exact: true }).waitFor()

const awaitInView = (page: Page, name: string) =>
  until(async () => {
    const box = await page.getByRole('heading', { name, exact: true }).boundingBox()
    return box !== null && Math.abs(box.y) < PHONE.height / 2
  }, `the heading ${name} to be in view`)

const valuesOf = (page: Page, selector: string, attribute: string) =>
  page.locator(selector).evaluateAll((all, name) => all.map((one) => one.getAttribute(name) as string), attribute)

const goTo = async (page: Page, hash: string) => {
  await page.evaluate(`document.querySelector('article h1').remove(); location.hash = ${JSON.stringify(hash)}`)
  await page.locator('article h1').waitFor()
}

const firstResultFor = async (page: Page, word: string) => {
  await page.getByRole('searchbox').fill(word)
  return page.locator('.result').first()
}

describe.skipIf(!hasChromium)("the manual's site", { timeout: 300_000 }, () => {
  const openPage = useChromium()
  const open = async (path: string, options = {}) => {
    const page = await openPage((await servePages()) + path, { reducedMotion: 'reduce', ...options })
    await page.locator('article h1').waitFor()
    return page
  }

  it('every page fits a phone, shows its pictures, colours its code, and links to existing headings', async () => {
    const page = await open('/manual', { viewport: PHONE })
    const routes = new Set([...(await valuesOf(page, '.sidebar-nav a:not(.section-link)', 'href')), '#/'])
    expect(routes.size).toBeGreaterThan(25)
    const targets = new Set<string>()
    const links: string[] = []
    for (const route of routes) {
      await goTo(page, route)
      expect(await page.locator('article h1').textContent(), route).not.toBe('No such page')
      targets.add(route)
      for (const id of await valuesOf(page, 'article [id]', 'id')) targets.add(`${route}?id=${id}`)
      links.push(...(await valuesOf(page, 'article a:not([href^=http], [href="../demo/"])', 'href')))
      // Some pages, such as the compose file, are not in the sidebar.
      for (const link of links) routes.add(link.split('?')[0]!)
      await page.evaluate('Promise.all([...document.images].map((image) => image.decode()))')
      expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth'), route).toBeLessThanOrEqual(0)
      const overflows = await page
        .locator('article table')
        .evaluateAll((all) => all.map((one) => one.scrollWidth - one.clientWidth))
      expect(Math.max(0, ...overflows), `the tables of ${route}`).toBe(0)
      // A diagram, or a command without flags, has nothing to colour.
      const plain = await valuesOf(page, 'article pre:not(:has(.token))', 'data-lang')
      expect(
        plain.filter((language) => !['', 'markup', 'mermaid', 'sh'].includes(language)),
        route,
      ).toEqual([])
    }
    expect(links).toEqual(expect.arrayContaining(['#/docker-compose', '#/architecture']))
    expect(links.filter((link) => !targets.has(link))).toEqual([])
  })

  it('on a phone, the search leads to a section, and its link to a section of another page', async () => {
    const page = await open('/manual/', { viewport: PHONE })
    await page.locator('.sidebar-toggle-button').click()
    const result = await firstResultFor(page, 'requests are slow')
    await result.click()
    await awaitInView(page, 'Requests are slow')
    await page.getByRole('link', { name: 'Exempt the slow route' }).click()
    await awaitInView(page, 'Locking')
  })

  it("the search leads from each of the field's words to the page that explains it", async () => {
    const page = await open('/manual/')
    const pages = {
      CRDT: 'how-it-works',
      LevelDB: 'how-it-works',
      delta: 'how-it-works',
      quorum: 'quorums',
      TTL: 'expiry',
      convergence: 'convergence',
      Docker: 'servers',
    }
    for (const [word, name] of Object.entries(pages))
      expect.soft(await (await firstResultFor(page, word)).getAttribute('href'), word).toMatch(`#/${name}?`)
  })

  it('a page with tables and code is accessible in light, in dark and on a phone', async () => {
    const page = await open('/manual/#/one-machine')
    await (await firstResultFor(page, 'quorum')).waitFor()
    await expectAccessible(page)
  })

  it('an address that names no page says so, and fetches nothing outside the manual', async () => {
    const page = await open('/manual/')
    const paths: string[] = []
    page.on('request', (request) => paths.push(new URL(request.url()).pathname))
    for (const hash of ['#/nothing', '#/../console/index.html']) {
      await goTo(page, hash)
      await awaitHeading(page, 'No such page')
    }
    expect(paths.filter((path) => !path.startsWith('/manual/'))).toEqual([])
  })
})
