/** A long random run of the simulation behind the demo page. */
import { QUIET_MS, REPAIRS, ShopWorld } from '@sojourn/sim/shop'
import { expect, it } from 'vitest'

it('ten thousand random clicks lose no write in Sojourn, but many in the last-write-wins store', async () => {
  const world = await ShopWorld.open(4711)
  const { sojourn, blob } = world
  for (let click = 0; click < 10_000; click++) {
    await world.clickAtRandom()
    expect(sojourn.lost).toBe(0)
  }
  await world.play([...REPAIRS, QUIET_MS])
  const acknowledged = [...sojourn.fates.keys()]
  expect(new Set(acknowledged.map((write) => sojourn.verdictOn(write)))).toEqual(new Set(['kept', 'logout won']))
  expect([sojourn.agrees, blob.agrees]).toEqual([true, true])
  expect(acknowledged.length).toBeGreaterThan(5_000)
  expect(blob.lost).toBeGreaterThan(500)
}, 900_000)
