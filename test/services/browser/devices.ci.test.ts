/** The devices page in Chromium. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express from 'express'
import type { Page } from 'playwright-core'
import { type DevicesOptions, devicesRouter } from 'sojourn/devices'
import { session } from 'sojourn/express'
import { describe, expect, it, onTestFinished } from 'vitest'
import { regionOfTest } from '#support/adapters/session-app.js'
import { expectAccessible, hasChromium, useChromium } from '#support/pages/chromium.js'

describe.skipIf(!hasChromium)('the devices page in a browser', () => {
  const open = useChromium()

  /** Opens the page of a user who is also logged in on a phone, a tablet and a laptop. */
  const openDevices = async (options?: Omit<DevicesOptions, 'sessions'>) => {
    const { sessions } = await regionOfTest()
    const app = express()
    app.use(session({ sessions, subject: ({ user }) => user, cookie: { url: 'http://localhost' } }))
    app.get('/login', (req, res) => {
      Object.assign(req.session, { user: 'ada' })
      res.redirect('/devices')
    })
    app.get('/shop', (_req, res) => res.send('The shop'))
    app.use('/devices', devicesRouter({ sessions, backUrl: '/shop', ...options }))
    const server = app.listen(0, '127.0.0.1')
    onTestFinished(() => void server.close().closeAllConnections())
    await once(server, 'listening')
    const logIn = (device: string) => sessions.create({ user: 'ada' }, { subject: 'ada', device })
    const [phone] = [await logIn('Phone'), await logIn('Tablet'), await logIn('Laptop (work)')]
    const url = `http://localhost:${(server.address() as AddressInfo).port}/login`
    return { sessions, phone, page: await open(url, { expectedErrors: /40[14]/ }) }
  }

  const expectMessage = async (page: Page, text: RegExp, deviceCount: number) => {
    await page.getByRole('status').getByText(text).first().waitFor()
    await page.waitForLoadState()
    expect(await page.locator('li h2').count()).toBe(deviceCount)
  }

  const logOut = (page: Page, device: string) =>
    Promise.all([page.waitForEvent('load'), page.getByRole('button', { name: `Log out: ${device}` }).click()])

  it.each([1366, 320])('at %i pixels, each logout leaves the other buttons in place', async (width) => {
    const { page } = await openDevices()
    await page.setViewportSize({ width, height: 900 })
    const places = () =>
      page
        .locator('li button')
        .evaluateAll((all) => all.map((one) => `${one.ariaLabel} at ${one.getBoundingClientRect().y}`))
    let expected = await places()
    for (const device of ['Tablet', 'Phone', 'Laptop']) {
      await logOut(page, device)
      expected = expected.filter((place) => !place.includes(device))
      expect(await places()).toEqual(expected)
      await page.locator(':focus', { hasText: 'The device is logged out' }).waitFor()
    }
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width)
  })

  it('a reload confirms no logout once the device has logged in again', async () => {
    const { sessions, page } = await openDevices()
    await logOut(page, 'Phone')
    await expectMessage(page, /The device is logged out/, 3)
    await sessions.create({ user: 'ada' }, { subject: 'ada', device: 'Phone' })
    await page.reload()
    expect([await page.getByRole('status').count(), await page.getByRole('listitem').count()]).toEqual([0, 4])
  })

  it('a stale list, a double click and the logout of this device each lead to a page', async () => {
    const { sessions, phone, page } = await openDevices()
    await sessions.end(phone.id)
    await sessions.create({ user: 'ada' }, { subject: 'ada', device: 'Phone' })
    await logOut(page, 'Phone')
    await expectMessage(page, /not in the list/, 4)
    await expectAccessible(page)

    // In a double click, the browser drops the answer to the first request, and shows that of the second.
    const action = await page.locator('li', { hasText: 'Tablet' }).locator('form').getAttribute('action')
    await page.request.post(new URL(action!, page.url()).href)
    await logOut(page, 'Tablet')
    await expectMessage(page, /The device is logged out/, 3)
    await expectAccessible(page)

    await page.getByRole('button', { name: 'Log out all other devices' }).click()
    await expectMessage(page, /All other devices are logged out/, 1)

    await page.getByRole('button', { name: 'Log out' }).click()
    await expectMessage(page, /not logged in/, 0)
    // Only a change of the cookie makes Chromium drop the pages that it keeps in memory for the Back button.
    expect(await page.context().cookies()).toEqual([])
    await expectAccessible(page)
    await page.getByRole('link', { name: 'Back to the app' }).click()
    await page.getByText('The shop').waitFor()
  })

  it('a click in a list that was opened before the logout leads to the page for a visitor', async () => {
    const { sessions, page } = await openDevices()
    await sessions.endSubject('ada')
    await page.getByRole('button', { name: 'Log out: Phone' }).click()
    await expectMessage(page, /not logged in/, 0)
  })

  it('the devices page runs from right to left in Arabic', async () => {
    const { page } = await openDevices({ language: 'ar', texts: { title: 'أجهزتك', end: 'خروج' } })
    const row = page.locator('li', { hasText: 'Phone' })
    const [name, button] = [await row.getByText('Phone').boundingBox(), await row.getByRole('button').boundingBox()]
    expect(button!.x).toBeLessThan(name!.x)
    await expectAccessible(page)
  })
})
