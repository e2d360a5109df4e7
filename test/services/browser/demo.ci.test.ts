import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { expectAccessible, hasChromium, inEachFont, useChromium } from '#support/pages/chromium.js'
import { overlapsIn } from '#support/pages/overlaps.js'
import { servePages } from '#support/pages/page-server.js'
import { output } from '#support/processes/program.js'
import { EVERYTHING } from '#support/runs.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

/** Frames come at once and seem long. They stop while the page contains the text `holdAt`. */
const fastFrames = (holdAt: string) => `
  window.holdAt = ${JSON.stringify(holdAt)}
  window.requestAnimationFrame = (frame) => setTimeout(() => {
    if (window.holdAt && document.body.textContent.includes(window.holdAt)) requestAnimationFrame(frame)
    else frame(performance.now() + 1000)
  })`

/** Stops the frames, with a text that is always on the page. */
const freeze = (page: Page) => page.evaluate(`window.holdAt = 'Sojourn'`)

const runUntil = async (page: Page, text: string) => {
  await page.evaluate(`window.holdAt = ${JSON.stringify(text)}`)
  await page.getByText(text).first().waitFor()
}

const press = async (page: Page, ...names: string[]) => {
  for (const name of names) await page.getByRole('button', { name }).click()
}

/** Acknowledged and lost writes of Sojourn, then of the blob. */
const totals = async (page: Page) => (await page.locator('.figure b').allTextContents()).map(Number)

/** Waits for the carts of Europe, America and Asia. One stands for all three. */
const carts = (page: Page, store: 'sojourn' | 'blob', eu: string, us = eu, ap = eu) => {
  let shown = ''
  const matches = async () => {
    shown = (await page.locator(`.${store} .cart`).allTextContents()).map((text) => text.trim()).join()
    return shown === [eu, us, ap].join()
  }
  return until(matches, () => `${[eu, us, ap]} in ${store}, which shows ${shown}`)
}

/** The text of each match, with single spaces. */
const texts = async (page: Page, selector: string) =>
  (await page.locator(selector).allInnerTexts()).map((text) => text.replace(/\s+/g, ' '))

const expectNoOverlaps = async (page: Page) => {
  for (const width of [390, 1366]) {
    await page.setViewportSize({ width, height: 900 })
    await inEachFont(page, async (font) => expect(await overlapsIn(page), `${width} ${font}`).toEqual([]))
  }
}

describe.runIf(hasChromium)('the demo in a browser', () => {
  const openPage = useChromium()
  const open = async (holdAt: string, query = '') =>
    openPage(`${await servePages()}/demo${query}`, {
      reducedMotion: 'reduce',
      prepare: (page) => page.addInitScript(fastFrames(holdAt)),
    })

  it('the demo plays a five-step tour by itself, and each step ends with the announced totals', async () => {
    const page = await open(': 1 of 3 writes')
    await runUntil(page, ': 1 of 3 writes')
    expect(await totals(page)).toEqual([3, 0, 3, 1])
    await carts(page, 'sojourn', '1 tea 1 honey')
    await carts(page, 'blob', '1 honey')

    await runUntil(page, '#4')
    expect(await page.locator('.dot').count()).toBe(1)
    await expectAccessible(page, 'demo')
    await runUntil(page, ': 2 of 5 writes')
    expect(await totals(page)).toEqual([5, 0, 5, 2])
    await carts(page, 'sojourn', '2 tea 2 honey')

    await runUntil(page, 'of the 7 writes')
    expect(await totals(page)).toEqual([7, 0, 7, 2])
    await carts(page, 'sojourn', 'Logged out', 'Logged out', '3 tea 2 honey')

    await runUntil(page, ': 3 of 7 writes')
    expect(await totals(page)).toEqual([7, 0, 7, 3])
    await carts(page, 'sojourn', 'Logged out')
    await carts(page, 'blob', '1 tea 2 honey')
    await press(page, '#6')
    expect(await page.locator('.why').textContent()).toMatch(
      /won over #7 \(tea in Asia\).*1\.2 s later.*still logged in/,
    )
    await press(page, 'Stop Asia')
    await expectAccessible(page)
  })

  it('the demo shows which delivery was overwritten, and by which region', async () => {
    const page = await open('Ada')
    const chosen = () => page.locator('.delivery [aria-pressed=true]').allTextContents()
    await press(page, 'Two deliveries')
    await runUntil(page, 'Sojourn loses a write, too')
    expect(await totals(page)).toEqual([10, 1, 10, 4])
    expect(await chosen()).toEqual(['pickup', 'pickup', 'pickup'])
    await expectAccessible(page, 'demo-delivery')
    await expectNoOverlaps(page)

    await press(page, 'Start over', 'Log in in Europe')
    await runUntil(page, 'All regions agree')
    await press(
      page,
      'Cut Europe–Asia',
      'Cut America–Asia',
      'Choose pickup in Asia',
      'Choose post in Europe',
      'Heal all',
    )
    await runUntil(page, '#3 (post in Europe) came later, and overwrote #2 (pickup in Asia).')
    expect(await totals(page)).toEqual([3, 1, 3, 1])
    expect(await chosen()).toEqual(['post', 'post', 'post'])
    await press(page, '#2')
    expect(await page.locator('.why p').first().textContent()).toMatch(/#3 \(post in Europe\) .* the later write wins/)
  })

  if (EVERYTHING)
    it('the demo stops its tour at the first click, and lets the visitor control links, regions and the logout', async () => {
      const page = await open('#1')
      await runUntil(page, '#1')
      await page.getByRole('slider', { name: 'Europe–America' }).press('End')
      await page.getByText('400 ms').waitFor()
      await runUntil(page, 'fingerprint')
      expect(await totals(page)).toEqual([1, 0, 1, 0])

      await page.getByRole('button', { name: 'Cut Europe–Asia' }).press('Enter')
      const { x, y, width, height } = (await page.locator('.map-target').last().boundingBox())!
      await page.mouse.click(x + 0.35 * width, y + height / 2)
      await press(page, 'Add tea in Europe', 'Add honey in Asia', 'Stop Asia')
      await carts(page, 'sojourn', '1 tea', '1 tea', 'Stopped')
      await press(page, 'Start Asia')
      await carts(page, 'sojourn', '1 tea', '1 tea', '1 honey')
      // America relays between the other two.
      await press(page, 'Heal America–Asia')
      await carts(page, 'sojourn', '1 tea 1 honey')
      await carts(page, 'blob', '1 honey')
      await press(page, 'Log out in Asia')
      await carts(page, 'sojourn', 'Logged out')
      expect(await totals(page)).toEqual([4, 0, 4, 1])
      await press(page, 'Start over')
      await page.getByText('Writes appear here').waitFor()
    })

  if (EVERYTHING)
    it('the demo has no labels that overlap, and shows both scores on the first screen of a phone', async () => {
      const page = await open(': 1 of 3 writes')
      for (const moment of [': 1 of 3 writes', 'of the 7 writes', ': 3 of 7 writes']) {
        await runUntil(page, moment)
        for (const [width, height] of [
          [1366, 650],
          [360, 640],
        ] as const) {
          await page.setViewportSize({ width, height })
          await inEachFont(page, async (font) =>
            expect(await overlapsIn(page), `${moment} ${width} ${font}`).toEqual([]),
          )
        }
      }
      const scores = page.locator('.comparison')
      expect(await scores.locator('p').allTextContents()).toEqual([
        'Sojourn0 of 7 writes lost',
        'Plain store3 of 7 writes lost',
      ])
      const { y, height } = (await scores.boundingBox())!
      expect(y + height).toBeLessThan(400)
    })

  it("the demo shows the shop's Express code, avoids internal jargon, and links to the manual", async () => {
    const page = await open(': 1 of 3 writes')
    await runUntil(page, ': 1 of 3 writes')
    await press(page, '#2')
    await page.locator('.why').waitFor()
    const code = await page.getByRole('region', { name: 'App code' }).locator('pre').innerText()
    expect(code).toBe(readFileSync(join(ROOT, 'packages/console/web/demo/express-shop.mjs'), 'utf8').trim())
    expect(await page.locator('body').innerText()).not.toMatch(/blob|seed/i)
    await page.getByRole('link', { name: 'The manual' }).click()
    await page.getByRole('heading', { name: 'Several regions', exact: true }).waitFor()
    await page.goBack()
    await page.getByRole('link', { name: 'Manual', exact: true }).click()
    await page.locator('a[href="#/monitoring"]').first().click()
    await page.getByRole('heading', { name: 'Use the console' }).waitFor()
  })

  if (EVERYTHING)
    it('the demo shows a command that replays random clicks in Node.js and produces the same frames', async () => {
      const page = await open('#1', '?seed=7')
      await runUntil(page, '#1')
      await press(page, 'random clicks')
      await page.getByText('Clicking at random').waitFor()
      await runUntil(page, 'fingerprint')
      const [fingerprint] = /fingerprint \w+/.exec(await page.getByText('fingerprint').innerText())!
      const words = (await page.getByLabel('Replay command').inputValue()).replace('npm run replay -- ', '').split(' ')
      const [acknowledged, lost, inBlob, lostInBlob] = await totals(page)
      const replayed = await output(process.execPath, [join(ROOT, 'packages/sim/dist/shop/replay.js'), ...words])
      expect(replayed.split('\n').slice(-3)).toEqual([
        `Sojourn: ${acknowledged} acknowledged, ${lost} lost, regions agree`,
        `plain store: ${inBlob} acknowledged, ${lostInBlob} lost, regions agree`,
        `seed 7, ${fingerprint}`,
      ])
      expect(acknowledged).toBeGreaterThan(50)
    })

  it("the demo shows who confirmed each write, and how the minority's write fails and spreads", async () => {
    const page = await open('Ada')
    const latest = () => texts(page, '.latest li:first-child :is(.badge, .holders p)')
    await page.getByRole('link', { name: 'Quorums' }).click()
    await press(page, 'A partition')
    await runUntil(page, 'Asia is alone')
    expect(await latest()).toEqual(['failed after 1.0 s', 'Europe not yet', 'America not yet', 'Asia stored here'])
    await carts(page, 'sojourn', '4 tea', '4 tea', '3 tea 1 honey')
    await expectAccessible(page, 'demo-quorums')
    await expectNoOverlaps(page)

    await press(page, 'Heal all')
    await carts(page, 'sojourn', '4 tea 1 honey')
    expect(await latest()).toEqual(['failed after 1.0 s', 'Europe received', 'America received', 'Asia stored here'])

    await press(page, 'Start over', 'all 3 of 3', 'Add tea in America')
    await page.getByText('done in 200 ms').first().waitFor()
    expect(await latest()).toEqual(['done in 200 ms', 'Europe 80 ms', 'America 0 ms', 'Asia 200 ms'])
  })

  it('the demo counts a session down, renews it everywhere, and collects its tombstone', async () => {
    const page = await open('expires in 8 s', '?topic=expiry')
    const countdowns = () => texts(page, '.countdown')
    await page.getByText('expires in 8 s').first().waitFor()
    expect(await countdowns()).toEqual(Array(3).fill('Live expires in 8 s'))
    await freeze(page)
    await press(page, 'Use in Asia')
    await page.getByText('expires in 10 s').waitFor()
    await runUntil(page, 'expires in 9 s')
    expect(await countdowns()).toEqual(Array(3).fill('Live expires in 9 s'))

    await press(page, 'A logout')
    await runUntil(page, 'leaves a tombstone')
    expect(await countdowns()).toEqual([
      'Tombstone deleted in 60 s',
      'Tombstone deleted in 60 s',
      'Live expires in 7 s',
    ])
    expect((await texts(page, '.reached'))[1]).toMatch(/^Tombstone Europe America .* because a partitioned region/)
    const description = /disabled: this page follows one session, which is live in Asia/
    await page.getByRole('button', { name: 'Log in in Europe', description, disabled: true }).waitFor()
    await expectAccessible(page, 'demo-expiry')
    await expectNoOverlaps(page)

    await freeze(page)
    await press(page, 'Heal all', 'Skip 10 s')
    await page.getByText('deleted in 50 s').first().waitFor()
    expect(await countdowns()).toEqual(Array(3).fill('Tombstone deleted in 50 s'))
    await press(page, ...Array(5).fill('Skip 10 s'))
    await page.locator('.countdown.empty').first().waitFor()
    expect(await countdowns()).toEqual(Array(3).fill('Collected'))
  })

  it('the demo takes a double click on a switch as one click', async () => {
    const page = await open('Ada')
    await press(page, 'Start over')
    await page.getByRole('button', { name: 'Log in in Asia' }).dblclick({ delay: 20 })
    await page.getByRole('button', { name: 'Add tea in Asia' }).dblclick({ delay: 20 })
    await runUntil(page, 'fingerprint')
    await carts(page, 'sojourn', '2 tea')
  })

  it('the demo gives independent logins their own sessions, and says so', async () => {
    const page = await open('Ada')
    await press(page, 'Start over', 'Cut Europe–Asia', 'Cut America–Asia')
    await press(page, 'Log in in Asia', 'Add tea in Asia', 'Log in in Europe', 'Log out in Europe', 'Heal all')
    await runUntil(page, 'fingerprint')
    for (const store of ['sojourn', 'blob'] as const) await carts(page, store, '1 tea')
    expect(await totals(page)).toEqual([4, 0, 4, 0])
    await page.getByText('Each login has its own session').waitFor()
    expect(await texts(page, '.shop .session')).toEqual(Array(6).fill('session 1'))
    expect(await texts(page, '.write small')).toEqual([2, 2, 1, 1].map((session) => `session ${session}`))
  })

  it.each([
    ['merging', 'of the 7 writes'],
    ['quorums', 'done in'],
    ['expiry', 'expires in 8 s'],
  ])("the shops of the demo's topic %s fit into 320 pixels", async (topic, moment) => {
    const page = await open(moment, `?topic=${topic}`)
    await runUntil(page, moment)
    await page.setViewportSize({ width: 320, height: 640 })
    await inEachFont(page, async (font) => {
      expect(await overlapsIn(page), font).toEqual([])
      expect(await page.evaluate('document.documentElement.scrollWidth'), font).toBe(320)
      const overflows = await page
        .locator('.shop')
        .evaluateAll((all) => all.map((one) => one.scrollWidth - one.clientWidth))
      expect(Math.max(...overflows), font).toBe(0)
    })
  })

  it('the demo takes further clicks after an error in drawing', async () => {
    // Drawing a link's latency fails while `failures` is positive.
    const prepare = async (page: Page) => {
      await page.addInitScript(fastFrames('Sojourn'))
      await page.addInitScript(`
        window.reportError = () => {}
        const join = Array.prototype.join
        Array.prototype.join = function (separator) {
          if (separator === '–' && window.failures-- > 0) throw new Error('no ink')
          return join.call(this, separator)
        }`)
    }
    const page = await openPage(`${await servePages()}/demo/`, { prepare })
    await page.evaluate('window.failures = 1')
    await press(page, 'Log in in Europe', 'Add tea in Europe')
    await carts(page, 'sojourn', '1 tea', 'Logged out', 'Logged out')
    await page.evaluate('window.failures = Infinity')
    await press(page, 'Add tea in Europe')
    await page.getByText('The demo cannot be drawn: Error: no ink').waitFor()
    await page.evaluate('window.failures = 0')
    await press(page, 'Start over', 'Log in in Asia')
    await carts(page, 'sojourn', 'Logged out', 'Logged out', 'Empty cart')
  })

  it('on a phone, a failed write keeps its explanation, also after later writes', async () => {
    const page = await open('Ada', '?topic=quorums')
    await page.setViewportSize({ width: 360, height: 740 })
    const explanation = page.getByText('It needed 2 confirmations, and got 1').filter({ visible: true })
    await press(page, 'A partition')
    await runUntil(page, 'Asia is alone')
    expect(await explanation.count()).toBe(1)
    await press(page, 'Add tea in Europe')
    await page.locator('.latest li:first-child').getByText('tea in Europe').waitFor()
    expect(await explanation.count()).toBe(1)
  })

  it('a failed write stays in the list until it has spread, however many writes follow', async () => {
    const page = await open('Ada', '?topic=quorums')
    const failed = page.locator('.latest li', { hasText: 'honey in Asia' })
    await press(page, 'A partition')
    await runUntil(page, 'Asia is alone')
    await press(page, ...Array(5).fill('Add tea in Europe'))
    await runUntil(page, '#10')
    expect(await failed.count()).toBe(1)
    await page.evaluate('window.holdAt = undefined')
    await press(page, 'Heal all')
    await failed.waitFor({ state: 'detached' })
  })

  it('the demo reports an invalid seed in the URL, and runs with the default seed', async () => {
    const page = await openPage(`${await servePages()}/demo/?seed=<b>tea</b>`)
    expect(await page.getByRole('alert').textContent()).toMatch(/positive integer.*Using 4711/)
    await page.getByText('#1').waitFor()
  })
})
