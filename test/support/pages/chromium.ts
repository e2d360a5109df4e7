/** Pages in a real Chromium, watched for errors, requests to other origins and accessibility violations. */
import { join } from 'node:path'
import axe from 'axe-core'
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core'
import { afterAll, expect, onTestFinished } from 'vitest'
import { has, output } from '../processes/program.js'
import { ROOT } from '../sources.js'

const SCRIPT = join(ROOT, 'test/services/chromium.sh')

/** Ends a wait that hangs, even on a busy machine. */
const TIMEOUT_MS = 120_000

const DESKTOP = { width: 1366, height: 900 }
const PHONE = { width: 360, height: 740 }

/** False if the tests must be skipped, which it reports. */
export const hasChromium = await has(SCRIPT, ['check'], 'the tests in a browser')

interface PageOptions extends BrowserContextOptions {
  /** Console errors that the test provokes. Chromium logs one for every failed request. */
  readonly expectedErrors?: RegExp
  /** Further origins that the page may visit. */
  readonly origins?: readonly string[]
  /** Runs before the page loads. */
  readonly prepare?: (page: Page) => Promise<unknown>
}

/**
 * Gives a test file one browser, and returns a function that opens a page in a fresh profile. The page is closed after
 * the test, which fails if the page logged an error or sent a request to another origin.
 */
export const useChromium = (): ((url: string, options?: PageOptions) => Promise<Page>) => {
  let browser: Promise<Browser> | undefined
  afterAll(async () => (await browser)?.close())
  return async (url, { expectedErrors, origins = [], prepare, ...options } = {}) => {
    // The browser's own background services reach nothing either.
    const args = ['--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost', '--no-proxy-server']
    browser ??= output(SCRIPT, ['path']).then((executablePath) => chromium.launch({ executablePath, args }))
    const page = await (await browser).newPage({ viewport: DESKTOP, locale: 'en-US', ...options })
    page.setDefaultTimeout(TIMEOUT_MS)
    const problems: string[] = []
    page.on('pageerror', (error) => problems.push(error.stack ?? error.message))
    page.on('console', (message) => {
      if (message.type() === 'error' && !expectedErrors?.test(message.text())) problems.push(message.text())
    })
    page.on('request', (request) => {
      if (![new URL(url).origin, ...origins].includes(new URL(request.url()).origin))
        problems.push(`a request to ${request.url()}`)
    })
    onTestFinished(async () => {
      await page.close()
      expect(problems).toEqual([])
    })
    await prepare?.(page)
    await page.goto(url)
    return page
  }
}

/** Runs a check in the page's own font and in a wide one, because few systems have the first. */
export const inEachFont = async (page: Page, check: (font: string) => Promise<void>): Promise<void> => {
  for (const font of ['"DejaVu Sans", Verdana', '']) {
    await page.evaluate(`document.body.style.fontFamily = ${JSON.stringify(font)}`)
    await check(font)
  }
}

/**
 * Expects no finding of axe and no sideways scrolling: light, dark, and at the width of a phone.
 * @param screenshot with SCREENSHOTS set to a folder, saves `<screenshot>-light.webp`, `-dark.webp` and `-phone.webp`
 */
export const expectAccessible = async (page: Page, screenshot?: string): Promise<void> => {
  await page.evaluate(axe.source)
  for (const look of ['phone', 'dark', 'light'] as const) {
    await page.setViewportSize(look === 'phone' ? PHONE : DESKTOP)
    await page.emulateMedia({ colorScheme: look === 'dark' ? 'dark' : 'light', reducedMotion: 'reduce' })
    const violations = await page.evaluate<axe.Result[]>('axe.run().then((results) => results.violations)')
    const folder = process.env.SCREENSHOTS
    if (folder && screenshot)
      await page.screenshot({ path: join(folder, `${screenshot}-${look}.webp`), type: 'webp', quality: 85 })
    const findings = violations.flatMap(({ id, nodes }) => nodes.map((n) => `${id}: ${n.html} ${n.failureSummary}`))
    expect(findings, look).toEqual([])
    expect(await page.evaluate('document.documentElement.scrollWidth - innerWidth'), look).toBeLessThanOrEqual(0)
  }
}
