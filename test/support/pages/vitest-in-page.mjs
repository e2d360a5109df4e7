/** Lets a test file run in a page. It takes the place of vitest, and of the helpers that need Node.js. */
import '../../../packages/console/web/demo/platform/globals.ts'
import {
  chai,
  customMatchers,
  equals,
  GLOBAL_EXPECT,
  JestAsymmetricMatchers,
  JestChaiExpect,
  JestExtend,
  setState,
} from '@vitest/expect'

for (const plugin of [JestExtend, JestChaiExpect, JestAsymmetricMatchers]) chai.use(plugin)
export const { expect } = chai
globalThis[GLOBAL_EXPECT] = expect
setState({}, expect)
expect.extend(expect, customMatchers)

/** The tests by title. */
globalThis.tests = {}

export const describe = (_title, body) => body()
export const it = (title, body) => {
  globalThis.tests[title] = body
}
it.each = (cases) => (title, body) => {
  for (const one of cases) it(title.replace('%s', one), () => body(one))
}

export const door = (replica) => replica
export const isDeepStrictEqual = equals
export const readFile = undefined
export const writeFile = undefined
