/** The replica as it is bundled for the demo page, run without the globals of Node.js. */
import { runInNewContext } from 'node:vm'
import { ShopWorld } from '@sojourn/sim/shop'
import { expect, it } from 'vitest'
import { bundled } from '#support/pages/page-bundle.js'
import { TOUR } from '../../web/demo/tour.js'

/** Delivers each message in its own task, as a browser does. */
class TestChannel {
  readonly port1 = { onmessage() {} }
  readonly port2 = { postMessage: () => setImmediate(this.port1.onmessage) }
}

const outcomeOf = async (World: typeof ShopWorld) => {
  const world = await World.open(1)
  await world.play([...TOUR.flatMap(({ script }) => script), 'eu.stop', 'us.login', 'eu.start'])
  for (let click = 0; click < 30; click++) await world.clickAtRandom()
  return [world.writes.length, world.sojourn.lost, world.fingerprint]
}

// If this fails after a change of the replica, packages/console/web/demo/platform probably lacks something.
it('the browser bundle of the replica sends the same frames as the replica on Node.js', async () => {
  const globals = {
    TextEncoder,
    TextDecoder,
    URL,
    URLSearchParams,
    atob,
    btoa,
    queueMicrotask,
    MessageChannel: TestChannel,
  }
  const Bundled = runInNewContext(`${await bundled('test/support/pages/shop-in-page.mjs')};ShopWorld`, globals)
  expect(await outcomeOf(Bundled)).toEqual(await outcomeOf(ShopWorld))
})
