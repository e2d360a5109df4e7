/** Fails each test during which the product breaks one of its own invariants. vitest loads it before every test file. */
import { afterAll, afterEach, beforeAll, expect } from 'vitest'
// Not the package's entry point, which would load all of `core` before `patient-timers.ts` has replaced the timers.
import { watchInvariants } from '../../packages/core/src/base/errors/invariant.js'

let firstViolation: Error | undefined

const throwViolation = (): void => {
  const violation = firstViolation
  firstViolation = undefined
  if (violation) throw violation
}

beforeAll(() =>
  watchInvariants({
    onViolation: (error) => {
      firstViolation ??= error
    },
    // These tests measure the time and memory that production needs.
    isThorough: !/[\\/]test[\\/]load[\\/]/.test(expect.getState().testPath ?? ''),
  }),
)
afterEach(throwViolation)
afterAll(throwViolation)
