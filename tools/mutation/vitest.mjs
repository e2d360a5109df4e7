/** Stands in for vitest in the test files. Only properties run, so no fixed example catches a mutant. */
import { collected } from './fast-check.mjs'

export { expect } from 'vitest'

export const describe = (_title, body) => body()
describe.each = (rows) => (_title, body) => {
  for (const row of rows) body(...[row].flat())
}

export const test = (_title, body) => {
  if (!/fc\.assert|forSeeds/.test(String(body))) return
  const before = collected.length
  const running = Promise.try(body)
  // Some tests go on to check statistics of their cases, which have not run.
  if (collected.length > before) running.catch(() => {})
}
test.each = () => () => {}

export const it = test
