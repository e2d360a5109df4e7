/** Express's request and response keep their properties when they are switched to dictionary mode. */
import { expect, it } from 'vitest'
import { useDictionaryMode } from '../../src/dictionary-mode.js'

it.each<[string, (object: object) => object]>([
  ['as Express makes them', (object) => object],
  ['frozen', Object.freeze],
  ['not extensible', Object.preventExtensions],
])(
  "[WEB-5] Express's request and response keep their properties in V8's dictionary mode if they are %s",
  (_, restrict) => {
    const request = { url: '/' }
    const res = Object.defineProperty({ statusCode: 200 }, 'req', { configurable: true, get: () => request })
    const both = [restrict(Object.assign(request, { res })), restrict(res)]
    const before = both.map(Object.getOwnPropertyDescriptors)
    useDictionaryMode(request)
    expect(both.map(Object.getOwnPropertyDescriptors)).toEqual(before)
  },
)
