/** A property that fails prints its case, whatever has made it fail. */
import { invariant } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { expect, it, onTestFinished, vi } from 'vitest'
import { limitShrinking } from '#support/failing-cases.js'

/** Runs a property, and returns its result instead of throwing. */
const check = async <Values>(
  property: fc.Property<Values>,
  { plugins = [], ...others }: fc.Parameters<Values> = {},
) => {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<Values>>()
  const keepResult = () => ({ onAllRunsComplete: resolve })
  await fc.assert(property, { ...others, plugins: [...plugins, keepResult], noDefaultPlugins: true })
  return promise
}

const numbers = fc.array(fc.nat(), { minLength: 20 })

it.each([
  { caseMs: 10, attempts: 3 },
  { caseMs: 30, attempts: 1 },
])(
  '[CI-2] a property whose cases take $caseMs ms stops shrinking after 30 ms, and has a case',
  async ({ caseMs, attempts }) => {
    let now = 0
    const slow = fc.property(numbers, async () => {
      now += caseMs
      return false
    })
    const result = await check(slow, { plugins: [limitShrinking(30, () => now)] })
    expect(result).toMatchObject({ failed: true, counterexample: [expect.any(Array)] })
    expect(now).toBe(attempts * caseMs)
  },
)

it('[CI-2] the limit of shrinking takes no case from a property that holds', async () => {
  let now = 0
  const slow = fc.property(numbers, () => {
    now += 100
  })
  const result = await check(slow, { numRuns: 5, plugins: [limitShrinking(30, () => now)] })
  expect(result).toMatchObject({ failed: false, numRuns: 5 })
})

it('[INVARIANT-1] a broken invariant fails the case of a property, which is then shrunk', async () => {
  // Otherwise, the watcher of the tests would fail this one.
  vi.stubGlobal(Symbol.for('sojourn.invariantWatchers'), undefined)
  onTestFinished(() => void vi.unstubAllGlobals())
  const result = await check(fc.property(fc.nat(), (number) => invariant(number < 7, 'numbers are small')))
  expect(result).toMatchObject({ counterexample: [7], errorInstance: { code: 'INVARIANT_BROKEN' } })
})
