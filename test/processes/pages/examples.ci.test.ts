/** The examples on Express, under overlapping requests, bad input and restarts. test/services/browser uses their pages. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { prepareShop, SHOP_NAMES } from '#support/pages/example-shops.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const EXAMPLES = join(ROOT, 'examples')

interface Manifest {
  readonly version: string
  readonly dependencies: { readonly [name: string]: string }
}
const manifestOf = (folder: string): Manifest => JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))

const post = async (browser: Browser, url: string, form?: string, headers = {}): Promise<number> =>
  (await browser.request('POST', url, form === undefined ? undefined : new URLSearchParams(form), headers, 'manual'))
    .status

/** Returns the user and the lines of the cart that the page shows. */
const shownAt = async (browser: Browser, url: string) => {
  const page = await (await browser.request('GET', url)).text()
  return { user: /Logged in as <bdi>(.*?)</.exec(page)?.[1], cart: page.match(/\d+ × [^<]+/g)?.join(', ') }
}

describe.each(SHOP_NAMES)('[EXAMPLE-1] examples/%s', (name) => {
  it('the shop adds overlapping requests up, refuses bad input, and keeps a login through a restart', async () => {
    const start = await prepareShop(name)
    const { urls, stop } = await start()
    const urlAt = (index: number) => urls[index % urls.length]!
    const ada = new Browser()
    await shownAt(ada, urlAt(0))
    const products = ['tea', 'tea', 'tea', 'tea', 'honey']
    const adding = products.map((product, index) => post(ada, `${urlAt(index)}/cart/${product}`))
    expect(await Promise.all(adding)).toEqual(products.map(() => 303))
    const cart = '4 × Tea, 1 × Honey'
    for (const url of urls) await until(async () => (await shownAt(ada, url)).cart === cart, `the whole cart at ${url}`)

    for (const form of [undefined, 'user=', 'user=+', 'user=a&user=b', `user=${'a'.repeat(41)}`])
      expect(await post(ada, `${urlAt(0)}/login`, form), form).toBe(400)
    expect(await post(ada, `${urlAt(0)}/cart/__proto__`)).toBe(404)
    const otherSite = { origin: 'https://elsewhere.example', 'sec-fetch-site': 'cross-site' }
    expect(await post(ada, `${urlAt(0)}/cart/tea`, undefined, otherSite)).toBe(403)

    await post(ada, `${urlAt(1)}/login`, 'user=ada')
    expect(await shownAt(ada, urlAt(2))).toEqual({ user: 'ada', cart })
    await stop()

    const restarted = await start()
    for (const url of restarted.urls) expect(await shownAt(ada, url)).toEqual({ user: 'ada', cart })
    const thief = ada.copy()
    await post(ada, `${restarted.urls[0]}/logout`)
    for (const url of restarted.urls)
      await until(async () => (await shownAt(thief.copy(), url)).user === undefined, `the logout at ${url}`)
    await restarted.stop()
  })
})

/** True if a version matches a range like `^1.2.3`. */
const fits = (version: string, range: string): boolean => {
  const [have, want] = [version, range.slice(1)].map((text) => text.split('.').map(Number)) as [number[], number[]]
  const fixed = want[0] === 0 ? 2 : 1
  if (have.slice(0, fixed).join() !== want.slice(0, fixed).join()) return false
  const at = have.findIndex((part, index) => part !== want[index])
  return at === -1 || have[at]! > want[at]!
}

describe('[EXAMPLE-2] the dependencies of the examples', () => {
  it.each(SHOP_NAMES)('an example declares its dependencies in the versions that the tests run: %s', (name) => {
    const { sojourn: _, ...others } = manifestOf(join(EXAMPLES, name)).dependencies
    for (const [dependency, range] of Object.entries(others)) {
      expect(range).toMatch(/^\^\d+\.\d+\.\d+$/)
      const { version } = manifestOf(join(ROOT, 'node_modules', dependency))
      expect([dependency, version, fits(version, range)]).toEqual([dependency, version, true])
    }
  })

  it.each(SHOP_NAMES)('an example declares exactly the dependencies that it imports: %s', (name) => {
    const folder = join(EXAMPLES, name)
    const sources = readdirSync(folder).filter((file) => file.endsWith('.js'))
    const code = sources.map((file) => readFileSync(join(folder, file), 'utf8')).join('')
    // `sojourn/identity` is in the package `sojourn`.
    const packages = [...code.matchAll(/from '(?!node:)(\w[^'/]*)/g)].map(([, target]) => target)
    expect(new Set(packages)).toEqual(new Set(Object.keys(manifestOf(folder).dependencies)))
  })
})
