/** Property tests of the session cookie: values round-trip, and arbitrary headers cause no error. */
import { sessionCookie } from '@sojourn/identity'
import * as fc from 'fast-check'
import { Cookie } from 'tough-cookie'
import { describe, expect, it } from 'vitest'
import { runs } from '#support/runs.js'

const key = 'k'.repeat(32)
const cookies = [sessionCookie(), sessionCookie({ keys: [key] })]
const ids = fc.string({ unit: 'binary', minLength: 1, maxLength: 400 }).filter((id) => id.length <= 400)
const afters = fc.option(fc.stringMatching(/^[\w.-]{1,128}$/), { nil: undefined })

describe('reading a cookie', () => {
  it('read() returns any id and `after` position that serialize() wrote', async () => {
    await fc.assert(
      fc.property(fc.constantFrom(...cookies), ids, afters, (cookie, id, after) => {
        // Longer ones are refused, in another test.
        fc.pre(encodeURIComponent(id).length < 3_800)
        const given = { now: 0, ...(after !== undefined && { after }) }
        const set = cookie.serialize({ id, expiresAt: 1 }, given)
        const parsed = Cookie.parse(set, { loose: false })
        expect(parsed?.key).toBe(cookie.name)
        expect(cookie.read(`a=b; ${parsed?.cookieString()}; c=d`)).toEqual({
          id,
          ...(after !== undefined && { after }),
        })
      }),
      { numRuns: runs(500) },
    )
  })

  it('readAll() gives the same result whether or not the Cookie header is cached', async () => {
    const names = fc.constantFrom('sid', 'sid', 'sid-guest', 'xsid', 'sid2', 'other')
    const values = fc.constantFrom('a', 'b', 'c!!1', 'sid', 'sid=d', '')
    const pairs = fc.tuple(names, fc.constantFrom('=', ' = ', ''), values).map((pair) => pair.join(''))
    const cookie = sessionCookie({ url: 'http://localhost' })
    const read = (source: Parameters<typeof cookie.readAll>[0]) =>
      cookie.readAll(source).map(({ id, isSpare }) => ({ id, isSpare }))
    await fc.assert(
      fc.property(fc.array(pairs, { maxLength: 6 }), fc.constantFrom(';', '; '), (list, separator) => {
        const header = list.join(separator)
        // A header that is passed as a string is parsed in full, and never cached.
        const whole = read(`${header};`)
        expect([read({ cookie: header }), read({ cookie: `_ga=1; ${header}` })]).toEqual([whole, whole])
      }),
      { numRuns: runs(1_000) },
    )
  })

  it('reading an arbitrary Cookie header never throws, and never yields an unsigned id when keys are set', async () => {
    const piece = fc.oneof(
      fc.constantFrom('__Host-sid', '=', ';', ':', '%', ' ', '"', '\0', '%41', '.', ','),
      fc.string({ unit: 'binary', maxLength: 8 }),
    )
    const headers = fc.array(piece, { maxLength: 30 }).map((pieces) => pieces.join(''))
    await fc.assert(
      fc.property(fc.constantFrom(...cookies), headers, (cookie, header) => {
        const found = cookie.read(header)
        if (found) expect(cookie.serialize({ id: found.id, expiresAt: 1 }, { now: 0 })).toContain(`${cookie.name}=`)
        // Nobody can sign without the key.
        if (cookie === cookies[1]) expect(found).toBeUndefined()
      }),
      { numRuns: runs(1_000) },
    )
  })
})
