/** The examples on Express, in Chromium. test/processes/frameworks has those for Next.js and SvelteKit. */
import { describe, expect, it } from 'vitest'
import { hasChromium, useChromium } from '#support/pages/chromium.js'
import { prepareShop, SHOP_NAMES } from '#support/pages/example-shops.js'
import { click, goShopping, goShoppingPlainly } from '#support/pages/shopping.js'

describe.skipIf(!hasChromium)('the examples in a browser', () => {
  const open = useChromium()

  it.each(SHOP_NAMES)('[EXAMPLE-1] examples/%s is a shop with a cart, logins and devices', async (name) => {
    const start = await prepareShop(name)
    const url = (await start()).urls[0]!
    await goShopping(open, url)
    await goShoppingPlainly(open, url)
    const refused = await fetch(`${url}/cart/%E0`, { method: 'POST' })
    expect([refused.status, await refused.text()]).toEqual([400, expect.stringContaining('The shop has refused')])
  })

  it('examples/client-and-server shows a plain page while its server is down', async () => {
    const { urls, killServer } = await (await prepareShop('client-and-server'))()
    const page = await open(urls[0]!, { expectedErrors: /status of 5/ })
    await killServer!()
    await click(page, 'Add Tea')
    await page.waitForURL('**/cart/tea')
    expect(await page.locator('body').innerText()).toMatch(
      /^Shop\s+The shop cannot answer right now.*\s+Back to the shop$/,
    )
  })
})
