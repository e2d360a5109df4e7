/** The examples on Express, in Chromium. test/processes/frameworks has those for Next.js and SvelteKit. */
import { describe, it } from 'vitest'
import { hasChromium, useChromium } from '#support/pages/chromium.js'
import { prepareShop, SHOP_NAMES } from '#support/pages/example-shops.js'
import { goShopping } from '#support/pages/shopping.js'

describe.skipIf(!hasChromium)('the examples in a browser', () => {
  const open = useChromium()

  it.each(SHOP_NAMES)('[EXAMPLE-1] examples/%s is a shop with a cart, logins and devices', async (name) => {
    const start = await prepareShop(name)
    await goShopping(open, (await start()).urls[0]!)
  })
})
