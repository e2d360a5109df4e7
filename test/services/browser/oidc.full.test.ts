/** examples/oidc in Chromium: two workers, a second region, and oidc-provider with rotating refresh tokens. */
import { existsSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Page } from 'playwright-core'
import { describe, expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { expectAccessible, useChromium } from '#support/pages/chromium.js'
import { canRunOidc, copyOidcExample, startFile, startOidcShop } from '#support/pages/oidc-shop.js'
import { click, showsCart } from '#support/pages/shopping.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const PARALLEL = 20

const shows = (page: Page, status: string) => page.getByText(status, { exact: true }).waitFor()

/** Opens another WebSocket in the page. Returns a function that lists the received messages and the close code. */
const openSocket = async (page: Page, url: string) => {
  const seen = await page.evaluateHandle(`new Promise((resolve) => {
    const [socket, seen] = [new WebSocket('${url}'), []]
    socket.onmessage = socket.onclose = ({ data, code }) => resolve(seen.push(data ?? code) && seen)
  })`)
  return () => seen.jsonValue() as Promise<unknown[]>
}

const goToProvider = async (page: Page, link: string, user = 'ada') => {
  await page.getByRole('link', { name: link }).click()
  await page.getByLabel('Name').fill(user)
}

const answer = async (page: Page, button: string, status: string) => {
  await page.getByRole('button', { name: button }).click()
  await shows(page, status)
}

describe.skipIf(!canRunOidc)('examples/oidc in a browser', () => {
  const open = useChromium()

  /** Starts the provider and one process of the shop, and opens its page. */
  const startShop = async (appEnv: NodeJS.ProcessEnv = {}) => {
    const { provider, APP_URL, ISSUER } = await startOidcShop(appEnv)
    const page = await open(APP_URL, { origins: [ISSUER], expectedErrors: /WebSocket|status of [45]/ })
    return { page, provider, APP_URL, ISSUER }
  }

  it("[EXAMPLE-1] the OIDC example refreshes a token once for parallel requests, and a logout closes only that device's sockets", async () => {
    const directory = await copyOidcExample()
    const ports = new Set<number>()
    while (ports.size < 5) ports.add(await freePort())
    const [providerPort, euPort, usPort, euLink, usLink] = [...ports].map(String)
    const [ISSUER, APP_URL] = [`http://127.0.0.1:${providerPort}`, `http://localhost:${euPort}`]
    const env = { ISSUER, APP_URL, SOJOURN_SECRET: 'the secret of both regions in this test' }
    const peer = (name: string, port?: string) => JSON.stringify({ [name]: `ws://127.0.0.1:${port}` })
    const NODE_OPTIONS = `--import ${join(ROOT, 'test/support/adapters/dying-worker.mjs')}`
    const provider = await startFile(directory, 'provider.js', env)
    const [eu, us] = await Promise.all([
      startFile(
        directory,
        'workers.js',
        { ...env, PORT: euPort, LINK_PORT: euLink, PEERS: peer('us', usLink), NODE_OPTIONS },
        2,
      ),
      startFile(directory, 'app.js', {
        ...env,
        REGION: 'us',
        PORT: usPort,
        LINK_PORT: usLink,
        PEERS: peer('eu', euLink),
      }),
    ])

    const logIn = async () => {
      const page = await open(APP_URL, { origins: [ISSUER], expectedErrors: /ERR_(CONNECTION|EMPTY)|WebSocket/ })
      await shows(page, 'Logged out')
      await page.getByRole('link', { name: 'Log in' }).click()
      await page.getByLabel('Name').fill('ada')
      await page.getByRole('button', { name: 'Log in' }).click()
      await shows(page, 'Connected as ada')
      return page
    }
    const [phone, laptop] = [await logIn(), await logIn()]
    const expectRefreshes = async (count: number) => {
      await until(() => provider.lines(/refresh_token/).length >= count, 'the provider to report the refresh')
      expect(provider.lines(/refresh_token|refused|failed/)).toEqual(Array(count).fill('granted refresh_token'))
    }
    const burstInPage = async (page: Page) => {
      await page.getByRole('button', { name: 'Send twenty requests' }).click()
      const answers = (await page.locator('pre:not(:empty)').innerText()).split('\n').map((line) => JSON.parse(line))
      expect(answers).toMatchObject(Array(PARALLEL).fill({ user: 'ada' }))
      return answers
    }

    expect(new Set((await burstInPage(phone)).map(({ worker }) => worker)).size).toBe(2)
    await expectRefreshes(1)

    // Chromium opens only six connections per host and retries failed requests, so these twenty bypass the page.
    await writeFile(join(directory, 'doomed'), '')
    const profile = async (page: Page, url = APP_URL) =>
      (await page.request.get(`${url}/api/profile`, { timeout: 0 })).status()
    const statuses: number[] = []
    // Requests in the killed worker fail, and node:cluster may leave one hanging that it was handing to that worker.
    await Promise.any(Array.from({ length: PARALLEL }, async () => statuses.push(await profile(laptop))))
    expect(existsSync(join(directory, 'doomed'))).toBe(false)
    await eu.listening(3)
    await burstInPage(laptop)
    await expectRefreshes(2)
    expect(new Set(statuses)).toEqual(new Set([200]))

    const inUs = await Promise.all(
      [phone, laptop].map(async (page) => {
        await shows(page, 'Connected as ada')
        // The shop's page reloads at a logout, so this socket needs another tab.
        const [tab] = await Promise.all([page.waitForEvent('popup'), page.evaluate("void window.open('/shop.css')")])
        return until(async () => {
          const seen = await openSocket(tab, `ws://localhost:${usPort}`)
          return (await seen())[0] === 'Connected as ada' && seen
        }, 'the login in the second region')
      }),
    )
    const [atProvider] = await Promise.all([
      phone.context().waitForEvent('page'),
      phone.getByRole('link', { name: 'Log out at the provider' }).click(),
    ])
    await atProvider.getByRole('button', { name: 'Log out' }).click()
    await shows(phone, 'Logged out')
    await until(async () => (await inUs[0]!()).includes(4401), 'the socket in the second region to close')
    for (const url of [APP_URL, `http://localhost:${usPort}`])
      expect([await profile(phone, url), await profile(laptop, url)]).toEqual([401, 200])
    expect(await inUs[1]!()).toEqual(['Connected as ada'])
    await shows(laptop, 'Connected as ada')
    await expectRefreshes(2)

    for (const page of [phone, laptop]) await page.context().close()
    for (const app of [eu, us]) expect(await app.stop()).toMatchObject({ code: 0 })
  })

  it('[EXAMPLE-1] the OIDC example handles two tabs, a cancelled login, a step-up and a repeated logout', async () => {
    const NODE_OPTIONS = `--import ${join(ROOT, 'test/support/adapters/failing-logout.mjs')}`
    const { page, provider, APP_URL } = await startShop({ NODE_OPTIONS })
    await goToProvider(page, 'Log in')
    await answer(page, 'Cancel', 'Logged out')

    const [secondTab] = await Promise.all([page.context().waitForEvent('page'), page.evaluate("void window.open('/')")])
    for (const tab of [page, secondTab]) await goToProvider(tab, 'Log in')
    for (const tab of [page, secondTab]) await answer(tab, 'Log in', 'Connected as ada')
    await secondTab.close()

    const profile = () => page.request.get(`${APP_URL}/api/profile`)
    await goToProvider(page, 'Add a second factor')
    await answer(page, 'Log in', 'Connected as ada')
    expect(await (await profile()).json()).toMatchObject({ user: 'ada', acr: 'mfa' })

    const [atProvider] = await Promise.all([
      page.context().waitForEvent('page'),
      page.getByRole('link', { name: 'Log out at the provider' }).click(),
    ])
    await atProvider.getByRole('button', { name: 'Log out' }).click()
    await shows(page, 'Logged out')
    expect((await profile()).status()).toBe(401)
    await until(() => provider.lines(/repeating/).length > 0, 'the provider to report the repetition')
    expect(provider.lines(/logout/)).toEqual(['repeating the logout after status 500'])
  })

  it('[EXAMPLE-1] the OIDC example keeps the cart of a visitor, gives it to no second user, and logs out', async () => {
    const { page, APP_URL } = await startShop()
    await click(page, 'Add Käse')
    await showsCart(page, '1 × Käse')
    await goToProvider(page, 'Log in')
    await answer(page, 'Log in', 'Connected as ada')
    await showsCart(page, '1 × Käse')
    await expectAccessible(page)

    // Somebody else is at the provider now, which therefore sends no logout for the first user.
    await page.context().clearCookies({ domain: '127.0.0.1' })
    await goToProvider(page, 'Add a second factor', 'bob')
    await answer(page, 'Log in', "That second factor is another user's. You are still logged in as ada.")
    await page.context().clearCookies({ domain: '127.0.0.1' })
    await page.goto(`${APP_URL}/login`)
    await page.getByLabel('Name').fill('bob')
    await answer(page, 'Log in', 'Connected as bob')
    await showsCart(page)

    await page.getByRole('link', { name: 'Your devices' }).click()
    await page.getByText('This device').waitFor()
    await page.getByRole('link', { name: 'Back to the app' }).click()
    await answer(page, 'Log out', 'Log out at the provider?')
    await page.goBack()
    await shows(page, 'Logged out')
    await page.goto(`${APP_URL}/provider-logout`)
    await page.getByRole('link', { name: 'Back to the shop' }).click()
    await shows(page, 'Logged out')
  })

  it('[EXAMPLE-1] in the OIDC example, the provider asks again on a device that another one has logged out', async () => {
    const { page: phone, APP_URL, ISSUER } = await startShop()
    const laptop = await open(APP_URL, { origins: [ISSUER], expectedErrors: /WebSocket/ })
    for (const page of [phone, laptop]) {
      await goToProvider(page, 'Log in')
      await answer(page, 'Log in', 'Connected as ada')
    }
    await laptop.getByRole('link', { name: 'Your devices' }).click()
    await answer(laptop, 'Log out all other devices', 'All other devices are logged out.')
    await shows(phone, 'Logged out')
    await goToProvider(phone, 'Log in')
    await answer(phone, 'Log in', 'Connected as ada')
  })

  it('[EXAMPLE-1] the OIDC example explains Back after a login, a wrong name and a stopped provider', async () => {
    const { page, provider, APP_URL } = await startShop()
    const backToShop = async () => {
      await page.getByRole('link', { name: 'Back to the shop' }).click()
      await shows(page, 'Connected as ada')
    }
    await page.goto(`${APP_URL}/callback?state=old`)
    await shows(page, 'This login is no longer open. Please log in again.')
    await page.goto(APP_URL)
    await goToProvider(page, 'Log in', ' ada ')
    expect((await page.request.post(page.url(), { form: { name: '  ' } })).status()).toBe(400)
    await answer(page, 'Log in', 'Connected as ada')
    await page.goBack()
    await shows(page, 'This request is over, or not valid.')
    await backToShop()

    await goToProvider(page, 'Add a second factor', 'bob')
    await answer(page, 'Log in', 'For a second factor, enter the name with which you have logged in.')
    await expectAccessible(page)
    await answer(page, 'Cancel', 'Connected as ada')

    // The provider stops after it has sent the browser back with a code.
    const toProvider = await page.request.get(`${APP_URL}/login`, { maxRedirects: 0 })
    const { searchParams, origin } = new URL(toProvider.headers().location!)
    await provider.stop()
    await page.goto(`${APP_URL}/callback?code=any&state=${searchParams.get('state')}&iss=${origin}`)
    await shows(page, 'The shop cannot answer right now. Please try again.')
    await backToShop()
    expect(await (await page.request.get(`${APP_URL}/api/profile`)).json()).toEqual({ error: 'try again' })
  })
})
