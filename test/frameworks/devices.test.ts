/** The page on which users see and log out their devices. */
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { session } from '@sojourn/express'
import type { Replica } from '@sojourn/replica'
import express from 'express'
import { devicesHandler, devicesRouter } from 'sojourn/devices'
import { beforeAll, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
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
    expect([ended.status, ended.headers.get('location')]).toEqual([303, '?'])
  })

  it('the devices page answers 401 to a visitor who is not logged in', async () => {
    expect((await new Browser().request('GET', `${url}/devices`)).status).toBe(401)
  })
})
