/** Apps find items by reference, and so does `replace`. So a write keeps the objects that it does not change. */
import { expect, it } from 'vitest'
import { openRegions } from '#support/simulation/virtual-regions.js'

it.each(['cart', 'nested'])('[LIST-4] the first edit of an array in %s keeps all other objects', async (field) => {
  await using regions = await openRegions(['eu'])
  const data = { wishes: [{ n: 0 }], cart: [{ n: 0 }], nested: { cart: [{ n: 0 }], wishes: [{ n: 0 }] } }
  const { id, data: before } = await regions.eu.create(data)
  const add = (draft: typeof data) => void (field === 'cart' ? draft : draft.nested).cart.push({ n: 1 })
  const { data: after } = await regions.eu.update<typeof data>(id, add)
  add(data)
  expect(JSON.stringify(after)).toBe(JSON.stringify(data))
  expect(after.wishes).toBe(before.wishes)
  expect(after.nested.wishes).toBe(before.nested.wishes)
})

it("another region's edit of a list keeps the elements that a region has already shown", async () => {
  await using regions = await openRegions(['eu', 'us'])
  const data = { cart: [{ n: 0 }] }
  const { id } = await regions.eu.create(data)
  const push = async (n: number) => {
    await regions.eu.update<typeof data>(id, (draft) => void draft.cart.push({ n }))
    await regions.settled()
  }
  const cartInUs = async () => (await regions.us.get<typeof data>(id))!.data.cart
  await push(1)
  await push(2)
  const before = await cartInUs()
  await push(3)
  const after = await cartInUs()
  expect(after).toEqual([0, 1, 2, 3].map((n) => ({ n })))
  expect(after[0]).toBe(before[0])
})
