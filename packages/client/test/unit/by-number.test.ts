/** The table in which a client looks up its pending calls by number. */
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { runs } from '#support/runs.js'
import { NumberTable } from '../../src/by-number.js'

interface Item {
  readonly number: number
  next: Item | undefined
}

const item = (number: number): Item => ({ number, next: undefined })

describe('the table of pending calls', () => {
  test('[NET-2] the table of pending calls holds exactly those added and not deleted, even if they outnumber its slots', async () => {
    // Adds an item, or deletes one of those in the table.
    const steps = fc.array(fc.oneof(fc.constant('add' as const), fc.nat(50)), { maxLength: 200 })
    await fc.assert(
      fc.property(fc.constantFrom(1, 2, 8), steps, (slots, todo) => {
        const table = new NumberTable<Item>(slots)
        const model = new Map<number, Item>()
        let last = 0
        for (const step of todo) {
          if (step === 'add') {
            const added = item(++last)
            table.add(added)
            model.set(last, added)
          } else {
            const doomed = [...model.values()][step]
            if (doomed === undefined) continue
            table.delete(doomed)
            model.delete(doomed.number)
            expect(doomed.next).toBeUndefined()
          }
          expect(table.size).toBe(model.size)
          expect(table.lowestNumber).toBe([...model.keys()][0] ?? last + 1)
        }
        expect(table.all()).toEqual([...model.values()])
        for (let number = 0; number <= last + 1; number++) expect(table.get(number)).toBe(model.get(number))
      }),
      { numRuns: runs(100) },
    )
  })

  test('[NET-2] the table of pending calls distinguishes numbers that differ only above 32 bits', () => {
    const table = new NumberTable<Item>(4)
    const [low, high] = [item(5), item(5 + 2 ** 33)]
    table.add(low)
    table.add(high)
    expect(table.get(5)).toBe(low)
    expect(table.get(5 + 2 ** 33)).toBe(high)
    table.delete(low)
    expect(table.get(5)).toBeUndefined()
    expect(table.get(5 + 2 ** 33)).toBe(high)
  })
})
