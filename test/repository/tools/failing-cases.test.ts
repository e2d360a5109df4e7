/** A property that fails prints its case, whatever has made it fail. */
import { invariant } from '@sojourn/core/internal'
import fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { limitShrinking } from '#support/failing-cases.js'

const numbers = fc.array(fc.nat(), { minLength: 20 })

it.each([
  { caseMs: 10, attempts: 3 },
  { caseMs: 30, attempts: 1 },
])(
  '[CI-2] a property whose cases take $caseMs ms stops shrinking after 30 ms, and has a case',
  async ({ caseMs, attempts }) => {
    let now = 0
    const slow = fc.asyncProperty(numbers, async () => {
      now += caseMs
      return false
    })
    const result = await fc.check(slow, { plugins: [limitShrinking(30, () => now)] })
    expect(result).toMatchObject({ failed: true, counterexample: [expect.any(Array)] })
    expect(now).toBe(attempts * caseMs)
  },
)

it('[CI-2] the limit of shrinking takes no case from a property that holds', () => {
  let now = 0
  const slow = fc.property(numbers, () => {
    now += 100
  })
  const result = fc.check(slow, { numRuns: 5, plugins: [limitShrinking(30, () => now)] })
  expect(result).toMatchObject({ failed: false, numRuns: 5 })
})

it('[INVARIANT-1] a broken invariant fails the case of a property, which is then shrunk', () => {
  // Otherwise, the watcher of the tests would fail this one.
  vi.stubGlobal(Symbol.for('sojourn.invariantWatchers'), undefined)
  onTestFinished(() => void vi.unstubAllGlobals())
  const result = fc.check(fc.property(fc.nat(), (number) => invariant(number < 7, 'numbers are small')))
  expect(result).toMatchObject({ counterexample: [7], errorInstance: { code: 'INVARIANT_BROKEN' } })
})
