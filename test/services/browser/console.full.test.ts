/** The console in Chromium, against three regions in processes of their own. */

import { once } from 'node:events'
import { createReadStream } from 'node:fs'
import { request } from 'node:http'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { pipeline } from 'node:stream'
import { setTimeout as pause } from 'node:timers/promises'
import { connect } from '@sojourn/client'
import { checkBackup } from '@sojourn/server/parts'
import type { Page } from 'playwright-core'
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { expectAccessible, hasChromium, inEachFont, useChromium } from '#support/pages/chromium.js'
import { openConsoleCluster, REGIONS } from '#support/pages/console-cluster.js'
import { card, enter, press, search, see, visit } from '#support/pages/console-page.js'
import { openAuthority } from '#support/regions/certificates.js'
import { startServer, TOKENS } from '#support/regions/servers.js'
import { openReceiver, scratchDirectory, WEBHOOK_SECRET } from '#support/services/sinks.js'
import { until } from '#support/until.js'

/** Pictures need enough traffic to fill their charts. */
const [SESSIONS, TRAFFIC_MS] = process.env.SCREENSHOTS ? [1_500, 75_000] : [20, 0]

const FIREFOX = 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0'

/** Not the verdict, which also depends on the free disk of this machine. */
const allLive = (page: Page) => card(page, 'Links').getByText('live', { exact: true }).nth(5).waitFor()

describe.skipIf(!hasChromium)('the console', { timeout: 600_000 }, () => {
  const open = useChromium()
  let cluster: Awaited<ReturnType<typeof openConsoleCluster>>
  beforeAll(async () => {
    cluster = await openConsoleCluster(SESSIONS)
    return cluster.close
  }, 300_000)

  const signedIn = async (options: Parameters<typeof open>[1] = {}) => {
    const page = await open(`${cluster.admin('eu')}/console`, options)
    await enter(page, 'Token', TOKENS.admin)
    await allLive(page)
    return page
  }
  const login = (subject: string, device: string) =>
    cluster
      .client('eu')
      .create({ cart: { tea: 2 }, card: 'not-for-operators' }, { subject, device, auth: { amr: ['pwd', 'otp'] } })

  it('the console refuses a wrong token, keeps the right one out of browser storage, and limits a read-only one', async () => {
    const urls: string[] = []
    const prepare = async (page: Page) => page.on('request', (request) => urls.push(request.url()))
    const page = await open(`${cluster.admin('us')}/console`, { expectedErrors: /status of 401/, prepare })
    await enter(page, 'Token', `support:read:${TOKENS.read}`)
    await see(page, 'does not know the token. Enter only the last part')
    await expectAccessible(page)
    await enter(page, 'Token', ` ${TOKENS.read} `)
    await allLive(page)
    await expectAccessible(page)
    const { cookies, origins } = await page.context().storageState()
    expect(cookies).toMatchObject([{ name: expect.stringMatching(/^__Host-/), httpOnly: true, sameSite: 'Strict' }])
    expect([origins, await page.evaluate('sessionStorage.length')]).toEqual([[], 0])
    expect(JSON.stringify([cookies, urls, await page.content()])).not.toContain(TOKENS.read)
    await page.reload()
    await visit(page, 'Sessions')
    await see(page, 'This page needs an admin token')
    await press(page, 'Sign out')
    await visit(page, 'Try the demo')
    await page.waitForURL(/\/demo\//)
    expect(await page.context().cookies()).toEqual([])
  })

  it('the console works behind a proxy that adds TLS and a prefix, and changes the host', async () => {
    const proxy = createServer(await (await openAuthority()).sign('proxy'), (asked, response) => {
      const { method, url = '', headers } = asked
      const target = `${cluster.admin('eu')}/${/^\/sojourn\/(.*)/.exec(url)?.[1]}`
      const passed = request(target, { method, headers: { ...headers, host: 'upstream' }, agent: false }, (answer) =>
        pipeline(answer, response.writeHead(answer.statusCode!, answer.headers), () => {}),
      )
      asked.pipe(passed).on('error', () => response.destroy())
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    onTestFinished(() => proxy.close().closeAllConnections())
    const { port } = proxy.address() as AddressInfo
    const page = await open(`https://127.0.0.1:${port}/sojourn/console`, { ignoreHTTPSErrors: true })
    await enter(page, 'Token', TOKENS.read)
    await allLive(page)
  })

  it('the console does not ask for a token if the browser reports an insecure connection', async () => {
    const prepare = (page: Page) =>
      page.addInitScript('Object.defineProperty(window, "isSecureContext", { value: false })')
    const page = await open(`${cluster.admin('eu')}/console`, { prepare })
    await see(page, 'This connection is not encrypted')
    expect(await page.locator('input').count()).toBe(0)
  })

  it("the console shows the calls, last week's history, the servers, and a replication lag that updates", async () => {
    // Clears the charts of the test's own setup.
    if (process.env.SCREENSHOTS) await cluster.kill('eu').then(() => cluster.start('eu'))
    const eu = cluster.client('eu')
    const links = REGIONS.map((name) => cluster.proxy(name, 'links'))
    for (const [index, link] of links.entries())
      for (const way of ['there', 'back'] as const)
        onTestFinished(link.spoil(way, { kind: 'delay', ms: 25 + 20 * index }))
    const shop = async (round: number) => {
      const { id } = await eu.create({})
      for (let read = 0; read < 30 + 10 * Math.sin(round / 25); read++) await eu.get(id)
      await eu.update(id, { round })
      if (round % 3 === 0) await eu.end(id)
    }
    let round = 0
    let isShopping = true
    const shopping = (async () => {
      for (; isShopping; await pause(200)) await shop(round++)
    })()
    onTestFinished(() => {
      isShopping = false
      return shopping
    })
    await pause(TRAFFIC_MS)
    const page = await signedIn()
    await page.getByRole('row', { name: /^get [\d.]+ 0 [≤>]/ }).waitFor()
    await see(page, /Last 24 hours\s*live [\d,]+\s*last week \d/)
    await expectAccessible(page, 'console')

    for (const link of links) link.stall()
    const lag = page.getByText(/^lag [\d.]+\s(s|min)$/).first()
    const first = await lag.textContent()
    await until(async () => (await lag.textContent()) !== first, 'the lag to grow')
    await see(page, 'The link between eu and us is slow')
    for (const link of links) link.flow()
    await allLive(page)

    await visit(page, 'Servers')
    await card(page, 'Servers of ap')
      .getByRole('row', { name: /all \(1\) \d+\sMB of .* free/ })
      .waitFor()
    await expectAccessible(page)
  })

  it('the console shows a killed region within three seconds', async () => {
    const page = await signedIn()
    let tookMs = Number.POSITIVE_INFINITY
    // A busy machine can delay one attempt.
    for (let attempt = 0; attempt < 5 && tookMs >= 3_000; attempt++) {
      const start = performance.now()
      await cluster.kill('ap')
      await page.getByRole('heading', { name: 'ap is unreachable' }).waitFor()
      tookMs = performance.now() - start
      await see(page, 'eu reaches 2 of 3 regions, so calls that need a majority still work')
      await expectAccessible(page)
      await cluster.start('ap')
      await allLive(page)
    }
    console.info(`the killed region was shown after ${Math.round(tookMs)} ms`)
    expect(tookMs).toBeLessThan(3_000)
  })

  it("the console ends one session or all, and shows the reason and each region's confirmation", async () => {
    const ada = 'ada@example.net'
    const [phone, laptop] = [
      await login(ada, 'Safari on iPhone'),
      await login(ada, FIREFOX),
      await login(ada, 'Chrome on Windows'),
    ]
    const page = await signedIn()
    await cluster.kill('ap')
    await visit(page, 'Sessions')
    await search(page, `${ada} `)
    await page
      .getByRole('row', { name: /iPhone/ })
      .getByRole('button', { name: 'End this one' })
      .press('Enter')
    await expectAccessible(page)
    // The first button of the dialog cancels, and the focus returns.
    await page.keyboard.press('Enter')
    await page.locator('dialog').waitFor({ state: 'detached' })
    expect(await cluster.client('eu').get(phone.id)).toBeDefined()
    await page.keyboard.press('Enter')
    await press(page, 'End session')
    for (const text of ['Firefox on Linux', 'us confirmed', 'ap pending', '2 live sessions']) await see(page, text)
    await expectAccessible(page, 'console-sessions')
    await cluster.start('ap')
    await see(page, 'ap confirmed')
    expect(await cluster.client('ap').get(phone.id)).toBeUndefined()

    await search(page, phone.handle.toUpperCase())
    await see(page, 'revoked the session')
    await search(page, laptop.handle)
    await see(page, '"tea": 2')
    await expectAccessible(page)
    expect(await page.content()).not.toContain('not-for-operators')
    for (const name of [ada, 'End all', 'End all sessions']) await press(page, name)
    await see(page, '(2 live sessions). Every region has confirmed it')
    expect(await cluster.client('us').get(laptop.id)).toBeUndefined()
    expect(page.url()).not.toContain('ada')
  })

  it('the console lists recent sessions in pages, and returns to the same page after one is inspected', async () => {
    for (let index = 0; index < 22; index++) await login(`user${index}@example.net`, index % 3 ? 'Shop app' : FIREFOX)
    const page = await signedIn()
    await visit(page, 'Sessions')
    await page
      .getByRole('row', { name: /^user21@example.net Firefox on Linux password \+ one-time password, region eu/ })
      .waitFor()
    await expectAccessible(page, 'console-recent')
    await press(page, 'Older')
    await page
      .getByRole('row', { name: /^user1@/ })
      .getByRole('button')
      .last()
      .click()
    await see(page, '"tea": 2')
    await press(page, 'Back to recent sessions')
    await see(page, 'Page 2')
    await press(page, 'Newer')
    await see(page, 'user21@')
  })

  it('the console finds a session by a pasted id or cookie, and neither shows nor sends it', async () => {
    const [chosen, unknown] = ['Zk3-q_9XbT0aLw7PnR5sVuYc2dEfGhIj', 'Qk3-q_9XbT0aLw7PnR5sVuYc2dEfGhIj']
    const [made, other] = [await login('alan', FIREFOX), await cluster.client('eu').create({}, { id: chosen })]
    const sent: unknown[] = []
    const page = await signedIn({
      prepare: async (page) => page.on('request', (each) => sent.push(each.url(), each.postData())),
    })
    await visit(page, 'Sessions')
    const cases: [text: string, shown: string][] = [
      [made.id, made.handle],
      [`connect.sid=s%3A${chosen}.${'x'.repeat(43)}`, other.handle],
      [`${'a'.repeat(22)}.${made.id.slice(23)}`, 'Unknown session'],
      [chosen, other.handle],
      [unknown, 'Is this a user or a session?'],
    ]
    for (const [text, shown] of cases) {
      await search(page, text)
      await see(page, shown)
      const visible = `${await page.content()} ${await page.getByRole('searchbox').inputValue()}`
      for (const hidden of [made.id.slice(23), chosen, unknown, 'End all']) expect(visible).not.toContain(hidden)
    }
    for (const secret of [made.id.slice(23), chosen, unknown]) expect(sent.join()).not.toContain(secret)
  })

  it('the console lists a field with lost edits once, with the count of each region', async () => {
    const page = await signedIn()
    const { id } = await cluster.client('eu').create({ theme: 'light' }, { write: 'all', timeout: '30s' })
    const links = REGIONS.map((name) => cluster.proxy(name, 'links'))
    for (const link of links) link.stall()
    for (const name of ['eu', 'us'] as const) await cluster.client(name).update(id, { theme: name })
    for (const link of links) link.flow()
    const rows = card(page, 'Lost edits').getByRole('row', { name: /^\/theme/ })
    await rows.and(page.getByRole('row', { name: /^\/theme 1 [01] 1$/ })).waitFor()
    expect(await rows.count()).toBe(1)
    await expectAccessible(page)
  })

  it('the console shows every tab on a narrow phone, and a chart in a region without a history', async () => {
    const page = await open(`${cluster.admin('us')}/console`, { viewport: { width: 320, height: 640 } })
    await enter(page, 'Token', TOKENS.read)
    await card(page, 'Sessions')
      .getByText(/^live \d/)
      .last()
      .waitFor()
    await see(page, 'Last minutes')
    await inEachFont(page, async (font) => {
      const { x, width } = (await page.getByRole('link', { name: 'Maintenance' }).boundingBox())!
      expect(x + width, font).toBeLessThanOrEqual(320 - 15)
    })
  })

  it('the console escapes HTML in a device name, and finds a subject that looks like a handle', async () => {
    const device = `<b>${'w'.repeat(90)}</b>`
    await login('ab'.repeat(16), device)
    const page = await signedIn()
    await visit(page, 'Sessions')
    await search(page, 'ab'.repeat(16))
    await press(page, 'A user: show their sessions')
    await see(page, device)
    await expectAccessible(page)
    await search(page, 'cd'.repeat(16))
    await press(page, 'A handle')
    await see(page, 'has no record of the handle')
  })

  it("the console shows another region's events, including those that arrive while the view is paused", async () => {
    const page = await signedIn()
    await visit(page, 'Events')
    await page.getByText('Waiting for events').or(card(page, 'The latest 100 events')).waitFor()
    const us = cluster.client('us')
    const { id } = await us.create({}, { subject: 'grace', device: FIREFOX })
    await page.getByRole('row', { name: /login us .*grace Firefox on Linux/ }).waitFor()
    await press(page, 'Pause')
    await us.end(id)
    await press(page, 'Resume')
    const ended = page.getByRole('row', { name: /ended us logout grace/ })
    await ended.waitFor()
    await expectAccessible(page)
    await ended.getByRole('link').click()
    await see(page, 'The user logged out')
  })

  it('the console lets the operator verify the regions, download a backup, and add and remove a region', async () => {
    const page = await signedIn({ expectedErrors: /status of 400/ })
    await visit(page, 'Maintenance')
    // A region that is slow to answer is left out of one comparison.
    await until(async () => {
      for (const name of ['Verify…', 'Verify']) await press(page, name)
      await see(page, 'Verified')
      return page.getByText('ap, eu, and us hold the same records').isVisible()
    }, 'a complete comparison')
    const download = page.waitForEvent('download')
    for (const name of ['Back up…', 'Download']) await press(page, name)
    expect((await checkBackup(createReadStream(await (await download).path()))).rows).toBeGreaterThan(SESSIONS)

    await press(page, 'Add a region…')
    await page.getByLabel('Name').fill('sa')
    await enter(page, 'Link address', 'not an address')
    await page.getByRole('alert').getByText('ws://').waitFor()
    await expectAccessible(page)
    await enter(page, 'Link address', 'null')
    await see(page, 'sa was added')
    await cluster.start('sa')
    await page.getByRole('row', { name: /^sa linked/ }).waitFor()
    await expectAccessible(page)
    await visit(page, 'Overview')
    await see(page, 'Set admin.peers')
    await expectAccessible(page)
    await page.goBack()
    await press(page, 'Remove sa')
    await enter(page, 'Type sa to confirm', 'us')
    await see(page, 'does not match')
    await enter(page, 'Type sa to confirm', 'sa')
    await page.getByRole('row', { name: /^sa / }).waitFor({ state: 'detached' })
    await cluster.kill('sa')
  })

  it('the console shows the owners of shards, the archive, and a sink that fails and recovers', async () => {
    const [directory, receiver] = [await scratchDirectory(), await openReceiver()]
    receiver.answer = () => 503
    const env = {
      SOJOURN_EVENTS_SINKS: `${receiver.url}/#allowPrivate&secret=${WEBHOOK_SECRET}`,
      SOJOURN_ARCHIVE_TO: `file:${directory}/archive`,
    }
    const start = async () => {
      const server = await startServer('eu', `${directory}/eu`, { env, flags: { shards: '4', 'clients.port': '0' } })
      onTestFinished(async () => void (await server.stop()))
      await until(() => server.status().listeners.clients, 'the client listener')
      return server
    }
    const [server] = [await start(), await start()]
    const page = await open(`${server.url('admin')}/console/#servers`)
    await enter(page, 'Token', TOKENS.read)
    await card(page, 'Servers of eu')
      .getByRole('cell', { name: /^\d(-|, )\d$/ })
      .nth(1)
      .waitFor()
    const client = await connect({ url: server.url('clients'), token: TOKENS.write, timeout: '1m' })
    await client.create({}).finally(() => client.close())
    await page.getByRole('row', { name: /in eu failing .*503/ }).waitFor()
    await see(page, 'does not wait for the archive')
    await expectAccessible(page)
    await visit(page, 'Overview')
    await see(page, 'of eu is failing')
    await expectAccessible(page)
    receiver.answer = () => 204
    await page.getByText('of eu is failing').waitFor({ state: 'detached' })
  })

  it('the console reports that its server is down, resumes when it is back, and asks for a sign-in after a restart', async () => {
    const page = await signedIn({ expectedErrors: /net::ERR_|status of 401/ })
    const resumed = page.waitForRequest((request) => /eu=\d+/.test(request.headers()['last-event-id'] ?? ''))
    await see(page, 'Per second')
    cluster.proxy('eu', 'admin').cut()
    await see(page, 'Open the console of us')
    expect(await page.getByText('healthy').count()).toBe(0)
    await expectAccessible(page)
    cluster.proxy('eu', 'admin').heal()
    await resumed
    await page.getByText('No live data').waitFor({ state: 'detached' })
    await cluster.kill('eu')
    await cluster.start('eu')
    await see(page, 'Your sign-in has ended')
  })
})
