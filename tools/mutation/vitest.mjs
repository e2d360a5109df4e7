/** Stands in for vitest in the test files. Only tests that call `fc.assert` run, so no fixed example catches a mutant. */
import { collected } from './fast-check.mjs'

export { expect } from 'vitest'

export const describe = (_title, body) => body()

export const test = (_title, body) => {
  const before = collected.length
  try {
    if (String(body).includes('fc.assert')) body()
  } catch (error) {
    // Some tests go on to check statistics of their cases, which have not run.
    if (collected.length === before) throw error
  }
}
test.each = () => () => {}

export const it = test
