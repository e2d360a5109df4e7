/** The cart of examples/recipes. Each pair of its handlers overlaps, in one region and in two. */
import { EventEmitter, once } from 'node:events'
import { createServer } from 'node:http'
import type { SessionApi } from '@sojourn/core'
import express, { type RequestHandler } from 'express'
import expressSession from 'express-session'
import { SojournStore } from 'sojourn'
import { session } from 'sojourn/express'
import { describe, expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { importRecipe } from '#support/pages/recipes.js'
import { openRegions, steppedClock } from '#support/regions/region.js'

const recipe = await importRecipe('cart')

/** The cart holds 3 tea, and two requests overlap. Where a cell has two results, the later request decides. */
const RESULTS = `| | add tea | add jam | set tea to 1 | set tea to 7 | remove tea | empty |
|---|---|---|---|---|---|---|
| **add tea** | 5 tea | 4 tea, 1 jam | 1 tea | 7 tea | empty | empty |
| **add jam** | 4 tea, 1 jam | 3 tea, 2 jam | 1 tea, 1 jam | 7 tea, 1 jam | 1 jam | empty |
| **set tea to 1** | 1 tea | 1 tea, 1 jam | 1 tea | 1 tea or 7 tea | 1 tea or empty (in two regions: 1 tea) | empty |
| **set tea to 7** | 7 tea | 7 tea, 1 jam | 1 tea or 7 tea | 7 tea | 7 tea or empty (in two regions: 7 tea) | empty |
| **remove tea** | empty | 1 jam | 1 tea or empty (in two regions: 1 tea) | 7 tea or empty (in two regions: 7 tea) | empty | empty |
| **empty** | empty | empty | empty | empty | empty | empty |`

type Mount = (options: { sessions: SessionApi; counters?: string[] }) => RequestHandler

const MOUNTS: Record<string, Mount> = {
  "Sojourn's middleware": session,
  SojournStore: (options) =>
    expressSession({ store: new SojournStore(options), secret: 'of cookies', resave: false, saveUninitialized: false }),
}

type Request = readonly [method: string, path: string, body?: object]

const ADD_TEA: Request = ['POST', '/cart/tea']
const EMPTY: Request = ['DELETE', '/cart']
const setTea = (quantity: unknown): Request => ['PUT', '/cart/tea', { quantity }]

const REQUESTS: Record<string, Request> = {
  'add tea': ADD_TEA,
  'add jam': ['POST', '/cart/jam'],
  'set tea to 1': setTea(1),
  'set tea to 7': setTea(7),
  'remove tea': ['DELETE', '/cart/tea'],
  empty: EMPTY,
}
const NAMES = Object.keys(REQUESTS)
const PAIRS = NAMES.flatMap((first) => NAMES.map((second) => [first, second] as const))

/** Starts an app with the recipe. */
const startShop = async (mount: Mount, sessions: SessionApi) => {
  // A request with the header `x-held` waits between reading its session and its handler.
  const gate = new EventEmitter()
  const hold: RequestHandler = (req, _res, next) => {
    if (req.headers['x-held']) gate.emit('held', next)
    else next()
  }
  const app = express().use(mount({ sessions, ...recipe.options }), hold, recipe.router)
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))

  const statusOf = async (browser: Browser, [method, path, body]: Request, headers = {}) => {
    const response = await browser.request(method, url + path, body, headers)
    // The cookie can arrive before the session is saved, but the end of the response does not.
    await response.text()
    return response.status
  }
  const send = async (browser: Browser, request: Request, headers = {}) =>
    expect(await statusOf(browser, request, headers)).toBe(204)
  return {
    statusOf,
    send,
    cartOf: (browser: Browser) => browser.json('GET', `${url}/cart`),
    /** Both requests read the session, and then they save in their order. */
    async overlap(browser: Browser, first: Request, second: Request) {
      const held = once(gate, 'held')
      const answered = send(browser, second, { 'x-held': '1' })
      const [resume] = await held
      await send(browser, first)
      resume()
      await answered
    },
  }
}

type Shop = Awaited<ReturnType<typeof startShop>>

const visitorWithThreeTea = async (shop: Shop): Promise<Browser> => {
  const browser = new Browser()
  for (let count = 0; count < 3; count++) await shop.send(browser, ADD_TEA)
  return browser
}

/** Returns a cart as the table writes it. */
const wordsFor = async (shop: Shop, browser: Browser): Promise<string> => {
  const { lines }: { lines: { sku: string; quantity: number }[] } = await shop.cartOf(browser)
  const teaFirst = lines.toSorted((a, b) => b.sku.localeCompare(a.sku))
  return teaFirst.map(({ sku, quantity }) => `${quantity} ${sku}`).join(', ') || 'empty'
}

/** Returns the cart after each of {@link PAIRS}, if both requests reach one region. */
const resultsInOneRegion = async (shop: Shop): Promise<string[]> => {
  const results: string[] = []
  for (const [first, second] of PAIRS) {
    const browser = await visitorWithThreeTea(shop)
    await shop.overlap(browser, REQUESTS[first]!, REQUESTS[second]!)
    results.push(await wordsFor(shop, browser))
  }
  return results
}

/** Returns the cart after each of {@link PAIRS}, if the requests reach two regions during a partition. */
const resultsInTwoRegions = async (mount: Mount): Promise<string[]> => {
  const clock = steppedClock()
  await using regions = await openRegions(['eu', 'us'], { ports: { clock } })
  const eu = await startShop(mount, regions.eu)
  const us = await startShop(mount, regions.us)
  const browsers = await Promise.all(PAIRS.map(() => visitorWithThreeTea(eu)))
  await regions.settled()
  await regions.cut('eu', 'us')
  // Until a lost link has timed out, a followed read waits for it to return.
  clock.advance(5_001)
  for (const [index, [first]] of PAIRS.entries()) await eu.send(browsers[index]!, REQUESTS[first]!)
  clock.advance(10)
  for (const [index, [, second]] of PAIRS.entries()) await us.send(browsers[index]!, REQUESTS[second]!)
  regions.heal('eu', 'us')
  await regions.settled()
  return await Promise.all(browsers.map((browser) => wordsFor(us, browser)))
}

const tableOf = (inOneRegion: readonly string[], inTwoRegions: readonly string[]): string => {
  const inBothOrders = (results: readonly string[], row: number, column: number) => {
    const carts = new Set([results[row * NAMES.length + column], results[column * NAMES.length + row]])
    return [...carts].sort().join(' or ')
  }
  const cellOf = (row: number, column: number) => {
    const one = inBothOrders(inOneRegion, row, column)
    const two = inBothOrders(inTwoRegions, row, column)
    return one === two ? one : `${one} (in two regions: ${two})`
  }
  const rows = NAMES.map(
    (name, row) => `| **${name}** | ${NAMES.map((_, column) => cellOf(row, column)).join(' | ')} |`,
  )
  return [`| | ${NAMES.join(' | ')} |`, `|---|${'---|'.repeat(NAMES.length)}`, ...rows].join('\n')
}

describe.each(Object.entries(MOUNTS))('[README-1] the recipe for a cart with %s', (_, mount) => {
  const shopOfTest = async () => startShop(mount, (await regionOfTest()).sessions)

  it('gives the expected results for each pair of requests, in both orders', async () => {
    const table = tableOf(await resultsInOneRegion(await shopOfTest()), await resultsInTwoRegions(mount))
    expect(table).toBe(RESULTS)
  })

  it('does not advise to declare a counter that is declared already', async () => {
    const { sessions } = await regionOfTest()
    const shop = await startShop(mount, sessions)
    const browser = await visitorWithThreeTea(shop)
    const reported = new Promise((resolve) => sessions.on('conflict', resolve))
    await shop.overlap(browser, setTea(7), ADD_TEA)
    expect(await reported).toMatchObject({ pointer: '/cart/tea/quantity', option: 'lock' })
  })

  it('counts a double click that creates the cart, and computes the total', async () => {
    const shop = await shopOfTest()
    const browser = await visitorWithThreeTea(shop)
    await shop.send(browser, EMPTY)
    await shop.overlap(browser, ADD_TEA, ADD_TEA)
    await shop.send(browser, REQUESTS['add jam']!)
    const lines = [
      { sku: 'tea', quantity: 2 },
      { sku: 'jam', quantity: 1 },
    ]
    expect(await shop.cartOf(browser)).toEqual({ lines, total: 2 * 450 + 320 })
  })

  it('refuses unknown products, wrong quantities, and a quantity without a line', async () => {
    const shop = await shopOfTest()
    const browser = await visitorWithThreeTea(shop)
    for (const sku of ['cup', '__proto__']) expect(await shop.statusOf(browser, ['POST', `/cart/${sku}`])).toBe(404)
    for (const quantity of [0, 1.5, '2', 1_000]) expect(await shop.statusOf(browser, setTea(quantity))).toBe(400)
    expect(await shop.statusOf(browser, ['PUT', '/cart/jam', { quantity: 1 }])).toBe(404)
    expect(await wordsFor(shop, browser)).toBe('3 tea')
  })
})
