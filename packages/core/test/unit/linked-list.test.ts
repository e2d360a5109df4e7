/** The list for collections that are constantly filled and emptied. */
import { type Linked, LinkedList } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { runs } from '#support/runs.js'

interface Item extends Linked<Item> {
  readonly number: number
}

it('a linked list keeps the order of a Set, and a removed item points to no other', () => {
  const toggles = fc.array(fc.nat({ max: 4 }), { maxLength: 30 })
  const property = fc.property(toggles, (numbers) => {
    const items = [0, 1, 2, 3, 4].map((number): Item => ({ number, older: undefined, newer: undefined }))
    const [list, model] = [new LinkedList<Item>(), new Set<number>()]
    for (const number of numbers) {
      const item = items[number]!
      const wasListed = model.delete(number)
      expect(list.remove(item)).toBe(wasListed)
      expect([item.older, item.newer]).toEqual([undefined, undefined])
      if (!wasListed) {
        list.push(item)
        model.add(number)
      }
      expect([list.size, list.toArray().map((listed) => listed.number)]).toEqual([model.size, [...model]])
    }
  })
  return fc.assert(property, { numRuns: runs(100) })
})
