/** `npm test` withholds only the warnings that its tests provoke. */
import { expect, it } from 'vitest'
import { isProvoked } from '#support/provoked-warnings.js'

it.each([
  ['SOJOURN_CONFLICT: /cart', 'any', true],
  ['SOJOURN_FAULT', 'takeover', true],
  ['SOJOURN_FAULT', 'any', false],
  ['DEP0204', 'token-keys', true],
  ['DEP0204', 'takeover', false],
  // Such as MaxListenersExceededWarning.
  ['', 'takeover', false],
])('[CI-2] the warning "%s" in %s.test.ts is withheld: %s', (code, name, isWithheld) => {
  expect(isProvoked(code, `/test/${name}.test.ts`)).toBe(isWithheld)
})
