/** The `cookie` object that `SojournStore` gives to its middleware. */
import { describe, expect, it } from 'vitest'
import { fromStoredCookie } from '../../../packages/middleware/src/store/cookie.js'

describe('a stored cookie', () => {
  it('a cookie expires with its session, but never shows more time than its maxAge', () => {
    const expiryOf = (expiresAt: number) => fromStoredCookie({ originalMaxAge: 60_000 }, expiresAt, 1_000)
    expect(expiryOf(31_000)).toMatchObject({ expires: new Date(31_000) })
    expect(expiryOf(64_000)).toMatchObject({ expires: new Date(61_000) })
  })
})
