/** Options that the middleware does not have. */
import { type MiddlewareOptions, SessionMiddleware } from '@sojourn/middleware'
import { expect, it } from 'vitest'
import { twoRegions } from '#support/adapters/visits.js'

it('the middleware refuses unknown options, and names the replacement for options of other libraries', async () => {
  const { eu } = await twoRegions()
  const made = (options: object) => () => new SessionMiddleware({ sessions: eu, ...options } as MiddlewareOptions)
  expect(made({ colour: 'red' })).toThrow(/INVALID_OPTION.*colour/)
  expect(made({ secret: 'x' })).toThrow(/cookie: \{ keys: \[secret\] \}/)
  expect(() => new SessionMiddleware({} as MiddlewareOptions)).toThrow(/sessions/)
})
