/** A visit in Chromium that every shop of examples/ with a login form must pass. */
import type { Page } from 'playwright-core'
import { expect } from 'vitest'
import { expectAccessible, type useChromium } from './chromium.js'

export const click = (page: Page, name: string) => page.getByRole('button', { name, exact: true }).click()

/** Waits until the page shows these lines in its cart. */
export const showsCart = (page: Page, ...lines: string[]) =>
  page
    .locator('#cart', { hasText: new RegExp(`^\\s*Cart\\s*${lines.join('[^×]*') || 'Your cart is empty'}[^×]*$`) })
    .waitFor()

const logIn = async (page: Page, user: string) => {
  await page.getByLabel('Name').fill(user)
  await click(page, 'Log in')
  await page.getByText(`Logged in as ${user}`).waitFor()
}

const openTab = async (page: Page): Promise<Page> => {
  const [tab] = await Promise.all([page.waitForEvent('popup'), page.evaluate("void window.open('/')")])
  await tab.getByLabel('Name').waitFor()
  return tab
}

/** "Remove Käse" then moves under the pointer, and must ignore it for a moment. The test makes that moment last. */
const removeHoneyImpatiently = async (page: Page) => {
  const button = page.getByRole('button', { name: 'Remove Honey' })
  await button.hover()
  const { x, y, width, height } = (await button.boundingBox())!
  const devtools = await page.context().newCDPSession(page)
  await devtools.send('Animation.enable')
  await devtools.send('Animation.setPlaybackRate', { playbackRate: 0 })
  await button.click()
  await showsCart(page, '1 × Tea', '1 × Käse')
  await page.waitForLoadState()
  const target = `document.elementFromPoint(${x + width / 2}, ${y + height / 2}).tagName`
  expect(await page.evaluate(target)).not.toBe('BUTTON')
  await devtools.send('Animation.setPlaybackRate', { playbackRate: 1 })
  await devtools.detach()
}

/** A visit without JavaScript, on the narrowest phone. */
export const goShoppingPlainly = async (open: ReturnType<typeof useChromium>, url: string): Promise<void> => {
  const page = await open(url, { javaScriptEnabled: false, viewport: { width: 320, height: 640 } })
  await showsCart(page)
  await click(page, 'Add Tea')
  await showsCart(page, '1 × Tea')
  // A reload must not send the form again.
  await page.reload()
  expect(await page.innerText('#cart')).toContain('1 × Tea')
  await logIn(page, 'W'.repeat(40))
  await showsCart(page, '1 × Tea')
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(320)
  await click(page, 'Add Honey')
  await showsCart(page, '1 × Tea', '1 × Honey')
  await click(page, 'Log out')
  await showsCart(page)
  await page.goBack()
  await showsCart(page)
}

export const goShopping = async (open: ReturnType<typeof useChromium>, url: string): Promise<void> => {
  const page = await open(url)
  await showsCart(page)
  // Without a cookie by now, the first requests of two tabs would each start a session.
  expect(await page.context().cookies()).not.toEqual([])

  const tab = await openTab(page)
  await Promise.all([click(page, 'Add Tea'), click(tab, 'Add Honey')])
  await Promise.all([page.getByText('1 × Tea').waitFor(), tab.getByText('1 × Honey').waitFor()])
  await click(page, 'Add Käse')
  await showsCart(page, '1 × Tea', '1 × Honey', '1 × Käse')
  await page.reload()
  await showsCart(page, '1 × Tea', '1 × Honey', '1 × Käse')
  await removeHoneyImpatiently(page)

  const withoutUser = await page.locator('form', { hasText: 'Log in' }).getAttribute('action')
  const refused = await page.request.post(new URL(withoutUser!, url).href, {
    form: { user: '' },
    headers: { origin: url },
  })
  expect(refused.status()).toBe(400)

  await logIn(page, 'ada')
  await showsCart(page, '1 × Tea', '1 × Käse')
  await expectAccessible(page)

  // The other tab still has the form for a login.
  await logIn(tab, '<i>Zoë</i>')
  await showsCart(tab)
  await tab.close()

  const phone = await open(url)
  await logIn(phone, '<i>Zoë</i>')
  await page.reload()
  await page.getByRole('link', { name: 'Your devices' }).click()
  await click(page, 'Log out all other devices')
  await page.getByText('All other devices are logged out').waitFor()
  await phone.reload()
  await phone.getByLabel('Name').waitFor()

  await page.getByRole('link', { name: 'Back to the app' }).click()
  await page.getByText('Logged in as').waitFor()
  // Only this page has this address, so a later response does not replace it in the browser's cache.
  await page.goto(`${url}/?account`)
  await click(page, 'Log out')
  await page.getByLabel('Name').waitFor()
  await page.goBack()
  expect(await page.locator('main', { hasText: /Log (in|out)/ }).innerText()).not.toContain('Zoë')
}
