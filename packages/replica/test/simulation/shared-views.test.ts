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
