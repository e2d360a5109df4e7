/** The page on which users see and log out their devices. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { session } from '@sojourn/middleware/express'
import type { Replica } from '@sojourn/replica'
import express from 'express'
import { type DevicesOptions, devicesHandler, devicesRouter } from 'sojourn/devices'
import { sessionHandler } from 'sojourn/fetch'
import { beforeAll, describe, expect, it, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest } from '#support/adapters/session-app.js'
import { openRegions } from '#support/regions/region.js'

const FIREFOX = 'Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0'
const PAGE = { accept: 'text/html' }

describe('the devices page', () => {
  let sessions: Replica
  let server: Server
  let url: string

  beforeAll(async () => {
    const regions = await openRegions(['eu'])
    sessions = regions.eu
    const app = express()
    const cookie = { url: 'http://localhost' }
    app.use(session({ sessions, subject: (held) => held.user, cookie }))
    app.get('/login/:user', (req, res) => {
      Object.assign(req.session, { user: req.params.user })
      res.json({})
    })
    app.use('/devices', devicesRouter({ sessions, texts: { title: 'Geräte & Co' }, language: 'de' }))
    server = app.listen(0, '127.0.0.1')
    await once(server, 'listening')
    url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
    return async () => {
      server.closeAllConnections()
      server.close()
      await regions.close()
    }
  })

  const loggedIn = async (user: string, device: string) => {
    const browser = new Browser()
    await browser.request('GET', `${url}/login/${user}`, undefined, { 'user-agent': device })
    return browser
  }
  const listed = (browser: Browser) => browser.json('GET', `${url}/devices`)

  it('the devices page names each browser, marks the current one, and escapes HTML in labels', async () => {
    const browser = await loggedIn('ada', FIREFOX)
    await loggedIn('ada', '<script>alert(1)</script>')
    const response = await browser.request('GET', `${url}/devices`, undefined, PAGE)
    const page = await response.text()
    expect(page).toContain('Firefox on Linux')
    expect(page).toContain('Geräte &amp; Co')
    expect(page).toContain('&lt;script&gt;alert(1)&lt;/script&gt;')
    expect(page).not.toContain('<script')
    expect(page.match(/This device/g)).toHaveLength(1)
    expect(response.headers.get('cache-control')).toBe('no-store')
  })

  it('a list that is too long has this device and the latest logins, and any device can be logged out', async () => {
    const here = await loggedIn('kim', 'here')
    const others = []
    for (let n = 0; n < 105; n++) others.push(await sessions.create({}, { subject: 'kim', device: `${n}` }))
    const devices = (await listed(here)).sessions.map(({ device }: { device: string }) => device)
    expect(devices).toEqual(['here', ...others.slice(6).map(({ device }) => device)])
    for (const { handle } of [others[0]!, others.at(-1)!])
      expect(await here.json('POST', `${url}/devices?end=${handle}`)).toMatchObject({ ended: 1 })
  })

  it('the devices page logs out one device, or all others', async () => {
    const [here, phone, tablet] = [
      await loggedIn('bob', 'here'),
      await loggedIn('bob', 'phone'),
      await loggedIn('bob', 'tablet'),
    ]
    const { handle } = (await listed(here)).sessions.find(({ device }: { device: string }) => device === 'phone')
    const answer = await here.request('POST', `${url}/devices?end=${handle}`, undefined, PAGE)
    expect(answer.status).toBe(200)
    expect(answer.redirected).toBe(true)
    expect((await phone.request('GET', `${url}/devices`)).status).toBe(401)
    expect(await here.json('POST', `${url}/devices?end=others`)).toMatchObject({ ended: 1 })
    expect((await tablet.request('GET', `${url}/devices`)).status).toBe(401)
    expect((await listed(here)).sessions).toHaveLength(1)
  })

  it("the devices page refuses to end another user's session by its handle, and refuses cross-site requests", async () => {
    const [eve, carol] = [await loggedIn('eve', 'eve'), await loggedIn('carol', 'carol')]
    const { current } = await listed(carol)
    expect((await eve.request('POST', `${url}/devices?end=${current}`)).status).toBe(404)
    const headers = { 'sec-fetch-site': 'cross-site', origin: 'https://evil.example' }
    expect((await carol.request('POST', `${url}/devices?end=${current}`, undefined, headers)).status).toBe(403)
    expect((await listed(carol)).current).toBe(current)
  })

  it('the devices page gives the same responses in frameworks that use the Fetch API', async () => {
    const { id, handle } = await sessions.create({}, { subject: 'dan' })
    const answer = devicesHandler({ sessions })
    const response = await answer(new Request('https://shop.example/devices'), { id })
    expect(await response.json()).toMatchObject({ current: handle })
    const ended = await answer(new Request(`${url}?end=${handle}`, { method: 'POST', headers: PAGE }), { id })
    expect([ended.status, ended.headers.get('location')]).toEqual([303, expect.stringMatching(/^\?outcome=ended/)])
  })

  it('the devices page answers 401 to a visitor who is not logged in', async () => {
    expect((await new Browser().request('GET', `${url}/devices`)).status).toBe(401)
  })

  it('the devices page tells a browser that a request from another site has logged nobody out', async () => {
    const { id, handle } = await sessions.create({}, { subject: 'fay' })
    const answer = devicesHandler({ sessions })
    const headers = { ...PAGE, 'sec-fetch-site': 'cross-site', origin: 'https://evil.example' }
    const refused = await answer(new Request(`${url}?end=${handle}`, { method: 'POST', headers }), { id })
    const page = await answer(new Request(url + refused.headers.get('location'), { headers: PAGE }), { id })
    expect([page.status, await page.text()]).toEqual([200, expect.stringContaining('Nobody was logged out')])
  })

  it.each([
    ['en', 'ltr'],
    ['ar', 'rtl'],
    ['he-IL', 'rtl'],
    ['fa', 'rtl'],
    ['pa', 'ltr'],
    ['pa-Arab', 'rtl'],
  ])('the devices page in the language %s has the direction %s', async (language, direction) => {
    const page = await devicesHandler({ sessions, language })(new Request(url, { headers: PAGE }), undefined)
    expect(await page.text()).toContain(`<html lang="${language}" dir="${direction}">`)
  })

  it('the devices page takes `sessions` as a promise or a function, which it calls once', async () => {
    const { id, handle } = await sessions.create({}, { subject: 'gus' })
    const open = vi.fn(async () => sessions)
    for (const answer of [open, Promise.resolve(sessions)].map((sessions) => devicesHandler({ sessions })))
      for (const _ of [1, 2])
        expect(await (await answer(new Request(url), { id })).json()).toMatchObject({ current: handle })
    expect(open).toHaveBeenCalledOnce()
  })

  it("the devices page opens no second store if it has the middleware's function as `sessions`", async () => {
    const open = vi.fn(async () => sessions)
    const answer = devicesHandler({ sessions: open })
    const app = sessionHandler({ sessions: open, subject: ({ user }) => user }, async (request, session) => {
      session.user = 'hal'
      await session.save()
      return answer(request, session)
    })
    expect((await app(new Request(url))).status).toBe(200)
    expect(open).toHaveBeenCalledOnce()
  })
})

describe('the message after a logout', () => {
  const URL = 'https://shop.example/devices'

  /** Returns the page that a browser ends on. A query that names a device to end is posted. */
  const pageAfter = async (query: string, session: { id: string }, options: DevicesOptions) => {
    const request = (search: string | null, method: string) =>
      devicesHandler(options)(new Request(URL + search, { method, headers: PAGE }), session)
    const search = query.startsWith('?end=') ? (await request(query, 'POST')).headers.get('location') : query
    return (await request(search, 'GET')).text()
  }

  it('a logout is confirmed only if every region has it', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu: sessions, us } = regions
    const logIn = () => sessions.create({}, { subject: 'ada', write: 'all', timeout: '30s' })
    const [here, phone, tablet] = [await logIn(), await logIn(), await logIn()]
    expect(await pageAfter(`?end=${phone.handle}`, here, { sessions })).toContain('The device is logged out')

    await regions.cut('eu', 'us')
    const unseen = await us.create({}, { subject: 'ada' })
    for (const target of [tablet.handle, 'others'])
      expect(await pageAfter(`?end=${target}`, here, { sessions })).toContain('may still be logged in')
    const page = await pageAfter(`?end=${unseen.handle}`, here, { sessions })
    expect(page).toContain('not in the list')
    expect(page).toContain('action="?end=others"')
  })

  /** Returns the query that the button of a device posts. */
  const buttonOf = async ({ handle }: { handle: string }, here: { id: string }, options: DevicesOptions) =>
    new RegExp(`action="(\\?end=${handle}[^"]*)"`).exec(await pageAfter('?', here, options))![1]!.replace('&amp;', '&')

  it('a repeated logout is confirmed only if every region has it, and no device has logged in since', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const sessions = regions.eu
    const logIn = () => sessions.create({}, { subject: 'ada', write: 'all', timeout: '30s' })
    const [here, phone, tablet] = [await logIn(), await logIn(), await logIn()]
    const clickTwice = async (query: string) => {
      await pageAfter(query, here, { sessions })
      return pageAfter(query, here, { sessions })
    }
    const endPhone = await buttonOf(phone, here, { sessions })
    expect(await clickTwice(endPhone)).toContain('The device is logged out')
    await logIn()
    expect(await clickTwice(endPhone)).toContain('not in the list')
    await regions.cut('eu', 'us')
    expect(await clickTwice(await buttonOf(tablet, here, { sessions }))).toContain('not in the list')
  })

  /** Returns the heading or the beginning of the message in each row. */
  const rowsIn = (page: string) => Array.from(page.matchAll(/<li>\s*(?:<.*?>)+([^<.,]*)/g), ([, text]) => text)

  it('the outcome takes the clicked row, and a device that has logged in meanwhile comes last', async () => {
    const { sessions } = await regionOfTest()
    const logIn = (device: string) => sessions.create({}, { subject: 'ada', device })
    const [here, phone] = [await logIn('Here'), await logIn('Phone')]
    const endPhone = await buttonOf(phone, here, { sessions })
    await logIn('Tablet')
    for (const message of ['The device is logged out', 'That device is not in the list'])
      expect(rowsIn(await pageAfter(endPhone, here, { sessions }))).toEqual(['Here', message, 'Tablet'])
  })

  it('each logout is confirmed if the user has more devices than the page lists', async () => {
    const { sessions, clock } = await regionOfTest()
    const options = { sessions, maxSessions: 2 }
    const here = await sessions.create({}, { subject: 'ada' })
    for (let count = 0; count < 8; count++) {
      clock.advance(1)
      await sessions.create({}, { subject: 'ada' })
    }
    let page = await pageAfter('?', here, options)
    for (let count = 0; count < 8; count++) {
      const [, query] = [...page.matchAll(/action="(\?end=\w+&[^"]*)"/g)].at(-1)!
      page = await pageAfter(query!.replace('&amp;', '&'), here, options)
      expect(page).toContain('autofocus><bdi>The device is logged out')
    }
  })

  it("rows in the address neither end another user's session, nor hide a device", async () => {
    const { sessions } = await regionOfTest()
    const [here, carol] = [
      await sessions.create({}, { subject: 'eve' }),
      await sessions.create({}, { subject: 'carol' }),
    ]
    const rows = [here, carol].map(({ handle }) => handle.slice(-8)).join('.')
    await pageAfter(`?end=${carol.handle}&rows=${rows}`, here, { sessions })
    expect(await sessions.isLive(carol.handle)).toBe(true)
    for (const rows of ['ended', '<b>', ''])
      expect(await pageAfter(`?outcome=ended&rows=${rows}`, here, { sessions })).toMatch(
        /<main>(?!.*status).*This device/s,
      )
  })

  it('the page does not say that all other devices are logged out while it lists one', async () => {
    const { sessions } = await regionOfTest()
    const here = await sessions.create({}, { subject: 'ada' })
    expect(await pageAfter('?end=others', here, { sessions })).toContain('All other devices are logged out')
    await sessions.create({}, { subject: 'ada' })
    expect(await pageAfter('?outcome=endedOthers', here, { sessions })).not.toContain('are logged out')
  })

  it('a page in another language has no untranslated link or confirmation, but keeps the warnings', async () => {
    const { sessions } = await regionOfTest()
    const here = await sessions.create({}, { subject: 'ada' })
    const german = { sessions, language: 'de' }
    expect(await pageAfter('?end=others', here, german)).not.toMatch(/<a |role="status"/)
    expect(await pageAfter('?end=unknown', here, german)).toContain('not in the list')
    expect(await pageAfter('?', here, { ...german, texts: { back: 'Zurück' } })).toContain('<a href="/">')
    expect(await pageAfter('?', here, { ...german, backUrl: '/konto' })).toContain('<a href="/konto">')
  })
})

describe('the last use of a device', () => {
  const [MINUTE, HOUR] = [60_000, 3_600_000]

  /** Returns the page's words about another remembered device, which is in use this long after its recorded use. */
  const shownAfter = async (elapsedMs: number, options?: Omit<DevicesOptions, 'sessions'>) => {
    const { sessions, clock } = await regionOfTest()
    const logIn = () => sessions.create({}, { subject: 'ada', idleTimeout: '20d' })
    const [here, stolen] = [await logIn(), await logIn()]
    clock.advance(1)
    await sessions.touch(stolen.id)
    clock.advance(elapsedMs)
    await sessions.touch(stolen.id)
    const request = new Request('https://shop.example/devices', { headers: PAGE })
    const page = await (await devicesHandler({ sessions, ...options })(request, here)).text()
    return page.match(/<p>.*<time.*/g)?.map((line) => line.replace(/<.*?>/g, ''))
  }

  it.each([
    [0, '1 minute'],
    [16.5 * MINUTE, '17 minutes'],
    [2.5 * HOUR, '3 hours'],
  ])('a device in use does not look idle %i ms after its recorded use', async (elapsedMs, time) => {
    expect(await shownAfter(elapsedMs)).toEqual([`Last used between ${time} ago and now · eu`])
  })

  it('a translation without a place for the time is followed by the period', async () => {
    const german = { language: 'de', texts: { lastUsed: 'Zuletzt benutzt' } }
    expect(await shownAfter(16.5 * MINUTE, german)).toEqual(['Zuletzt benutzt vor 17 Minuten – jetzt · eu'])
  })
})
