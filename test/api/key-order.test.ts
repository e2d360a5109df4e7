/** The order of keys through the session API, compared with that of plain JavaScript objects. */
import type { AnyData } from '@sojourn/core'
import { afterEach, describe, expect, it } from 'vitest'
import { anyObject, moveAnything } from '#support/documents/key-moves.js'
import { openRegions } from '#support/regions/api-regions.js'
import { closeOpened, open, temporary } from '#support/regions/replica.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'

afterEach(closeOpened)

const textOf = (session: { readonly data: object } | undefined) => JSON.stringify(session?.data)

describe('the order of keys', () => {
  it('after each kind of write, both regions give the JSON text that was written', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const random = seeded(1)
    for (let count = runs(15); count > 0; count--) {
      let expected = anyObject(random)
      let session = await regions.eu.create<AnyData>(expected)
      const { id } = session
      expect(textOf(session)).toBe(JSON.stringify(expected))
      for (let step = 0; step < 9; step++) {
        const seed = random.below(2 ** 30)
        const change = (data: AnyData) => moveAnything(seeded(seed), data)
        expected = structuredClone(expected)
        change(expected)
        if (step % 3 === 0) session = await regions.eu.update(id, change)
        else session = await regions.eu.replace(id, expected, step % 3 === 1 ? { base: session.data } : {})
        expect(textOf(session)).toBe(JSON.stringify(expected))
      }
      await regions.settled()
      expect(textOf(await regions.us.get(id))).toBe(JSON.stringify(expected))
    }
  })

  it('the first edit of an array keeps the order of the keys in a new item', async () => {
    await using regions = await openRegions(['eu'])
    const { id } = await regions.eu.create({ cart: [{ name: 'tea', price: 1 }] })
    const session = await regions.eu.update(id, (draft) => void draft.cart.push({ price: 2, name: 'jam' }))
    expect(textOf(session)).toBe('{"cart":[{"name":"tea","price":1},{"price":2,"name":"jam"}]}')
  })

  it('a restart keeps the order', async () => {
    const location = await temporary()
    const before = await open({ location })
    const { id } = await before.create({ tea: 1, milk: [{ sku: 1, price: 2 }] })
    const text = textOf(await before.update(id, { coffee: { size: 1, kind: 2 } }))
    await before.close()
    expect(textOf(await (await open({ location })).get(id))).toBe(text)
  })

  it('a patch and an increment add their keys at the end, and a login keeps the order', async () => {
    const eu = await open({ subjectKey: 'thirty-two or more characters for subjects' })
    const { id } = await eu.create({ tea: 1, seen: { milk: 1 } }, { id: 'an id that middleware chose' })
    await eu.update(id, { tea: 2, sugar: { white: 1, brown: 2 } })
    await eu.increment(id, '/seen/coffee', 1)
    await eu.increment(id, '/seen/milk', 1)
    await eu.increment(id, '/counts/views', 1)
    const text = '{"tea":2,"seen":{"milk":2,"coffee":1},"sugar":{"white":1,"brown":2},"counts":{"views":1}}'
    expect(textOf(await eu.get(id))).toBe(text)
    expect(textOf(await eu.elevate(id, { subject: 'ada' }))).toBe(text)
    for await (const listed of eu.sessions()) expect(textOf(listed)).toBe(text)
  })
})
