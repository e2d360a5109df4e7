/** `SojournStore` stores values as JSON would, and refuses those that a session cannot hold. */
import { SojournStore } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import session, { type SessionData } from 'express-session'
import * as fc from 'fast-check'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, regionsOf, serve, show } from '#support/adapters/express-app.js'
import { runs } from '#support/runs.js'

afterEach(closeOpened)

const since = new Date(1_700_000_000_000)
const holed: unknown[] = ['first']
holed[3] = 'last'

/** The saved value, and the value that the next request finds; undefined for nothing. */
const ODD: readonly (readonly [what: string, saved: unknown, found: unknown])[] = [
  ['NaN', Number.NaN, null],
  ['an infinity', Number.POSITIVE_INFINITY, null],
  ['the other infinity', [Number.NEGATIVE_INFINITY], [null]],
  ['an invalid date', new Date(Number.NaN), null],
  ['undefined', undefined, undefined],
  ['a function', () => 1, undefined],
  ['a symbol', Symbol('s'), undefined],
  ['those in an array', [undefined, () => 1, Symbol('s')], [null, null, null]],
  ['an array with holes', holed, ['first', null, null, 'last']],
  ['an array with a name', Object.assign([1], { name: 2 }), [1]],
  ['half a surrogate pair', 'a\ud83d', 'a\ufffd'],
  ['half a surrogate pair in a key', { 'a\udc00': 1 }, { 'a\ufffd': 1 }],
  ['a symbol key', { [Symbol('key')]: 1, a: 2 }, { a: 2 }],
  ['boxed primitives', [Object(1), Object('a'), Object(false), Object(Number.NaN)], [1, 'a', false, null]],
  ['a map and a set', [new Map([['a', 1]]), new Set([1])], [{}, {}]],
  ['toJSON, which is given the key', { toJSON: (key: string) => `under ${key}` }, 'under odd'],
  ['toJSON of a date or bytes', [{ toJSON: () => since }, { toJSON: () => Uint8Array.of(1) }], [{}, { 0: 1 }]],
  ['toJSON of nothing', { toJSON: () => undefined }, undefined],
  ['a date', since, since.toJSON()],
  ['a buffer', Buffer.from('ab'), { type: 'Buffer', data: [97, 98] }],
  [
    'the keys constructor and prototype',
    { constructor: 1, prototype: { constructor: [2] } },
    { constructor: 1, prototype: { constructor: [2] } },
  ],
]

const dataOf = (fields: object) => ({ cookie: new session.Cookie(), ...fields }) as unknown as SessionData

describe('values that JSON cannot represent', () => {
  it.each(ODD)(
    'a value that JSON cannot represent is saved as JSON would convert it: %s',
    async (_what, odd, found) => {
      const { eu } = await regionsOf(['eu'])
      const store = new SojournStore({ sessions: eu })
      await store.set('sid', dataOf({ user: 'ada', fields: { odd } }))
      const { user, fields } = (await store.get('sid'))!
      expect({ user, fields }).toEqual({ user: 'ada', fields: found === undefined ? {} : { odd: found } })
      expect((fields?.odd as { isAdmin?: unknown } | null | undefined)?.isAdmin).toBeUndefined()
    },
  )

  it('a bigint, which JSON refuses, and the key __proto__ fail the save', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu })
    for (const odd of [2n, Object(2n), JSON.parse('{"__proto__":{"isAdmin":true}}')])
      await expect(store.set('sid', dataOf({ odd }))).rejects.toMatchObject({ code: 'INVALID_DATA', path: '/odd' })
    expect(await eu.count()).toBe(0)
  })

  it('a login succeeds although its session holds values that JSON cannot represent', async () => {
    const { eu } = await regionsOf(['eu'])
    const oddLogin: RequestHandler = (req, res, next) => {
      const fields = ODD.map(([what, odd]) => [what, odd])
      req.session.fields = Object.fromEntries(fields)
      login(req, res, next)
    }
    const { url, errors } = await serve(eu, { '/login': oddLogin, '/': show })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    expect(await browser.json('GET', url)).toMatchObject({
      user: 'ada',
      fields: { NaN: null, 'a date': since.toJSON() },
    })
    expect(errors).toEqual([])
  })

  it('session fields named `constructor` and `prototype` survive later requests', async () => {
    const { eu } = await regionsOf(['eu'])
    const write: RequestHandler = (req, res) => {
      Object.assign(req.session, { constructor: 'mine', prototype: { a: 1 }, toString: 'kept' })
      res.json({})
    }
    const read: RequestHandler = (req, res) => {
      req.session.views = (req.session.views ?? 0) + 1
      const own = (key: string) => Object.hasOwn(req.session, key) && req.session[key as 'user']
      res.json({ id: req.sessionID, constructor: own('constructor'), prototype: own('prototype') })
    }
    const { url } = await serve(eu, { '/write': write, '/': read })
    const browser = new Browser()
    await browser.json('GET', `${url}/write`)
    await browser.json('GET', url)
    const seen = await browser.json('GET', url)
    expect(seen).toMatchObject({ constructor: 'mine', prototype: { a: 1 } })
    // express-session hides fields that a session inherits. Hidden fields must not be deleted.
    expect((await eu.get(seen.id))?.data).toMatchObject({ constructor: 'mine', toString: 'kept', views: 2 })
  })

  it('SojournStore stores any value as JSON would write it, except for the key __proto__', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu })
    const odd = fc.constantFrom(
      undefined,
      Number.NaN,
      Number.POSITIVE_INFINITY,
      () => 1,
      Symbol('s'),
      Object(1),
      Object('a'),
    )
    const value = fc.anything({
      maxDepth: 3,
      values: [fc.string(), fc.double(), fc.boolean(), fc.constant(null), odd],
      withNullPrototype: true,
      withSparseArray: true,
    })
    let n = 0
    await fc.assert(
      fc.property(value, async (held) => {
        const sid = `sid ${n++}`
        await store.set(sid, dataOf({ fields: { held } }))
        // Only `__proto__` is left out, although JSON keeps it.
        const json = JSON.parse(JSON.stringify({ held }), (key, item) =>
          key === '__proto__' ? undefined : item === 0 ? 0 : item,
        )
        expect(positiveZero((await store.get(sid))?.fields)).toEqual(json)
      }),
      { numRuns: runs(100) },
    )
  })
})

/** A session distinguishes -0 from 0, and JSON does not. */
const positiveZero = (value: unknown): unknown => JSON.parse(JSON.stringify(value))

describe('the size limit', () => {
  it('a session that is too large fails its request with an error that lists its largest fields and their sizes', async () => {
    const { eu } = await regionsOf(['eu'], { limits: { maxSessionBytes: 4_000 } })
    const save: RequestHandler = (req, res) => {
      Object.assign(req.session, {
        small: 1,
        avatar: 'x'.repeat(3_000),
        profile: { cv: { text: 'y'.repeat(2_000) }, n: 1 },
      })
      res.json({})
    }
    const { url, errors } = await serve(eu, { '/login': login, '/save': save, '/': show })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    expect((await browser.request('GET', `${url}/save`)).status).toBe(500)
    expect(errors).toEqual([expect.objectContaining({ code: 'SESSION_TOO_LARGE', limit: 4_000, path: '/avatar' })])
    expect(String(errors[0])).toMatch(
      /limits\.maxSessionBytes is 4000.*"\/avatar" \(3006 bytes\), "\/profile\/cv\/text" \(2004 bytes\)/,
    )
    expect(await browser.json('GET', url)).not.toHaveProperty('small')
  })
})

describe('the data that SojournStore saves', () => {
  class Money {
    readonly amount: number
    readonly unit: string
    constructor(amount: number, unit: string) {
      this.amount = amount
      this.unit = unit
    }
  }

  it('SojournStore saves data as JSON would convert it', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu })
    const since = new Date(1_700_000_000_000)
    const fields = {
      nothing: undefined,
      price: new Money(5, 'EUR'),
      list: [new Money(1, 'USD'), undefined],
      link: new URL('http://localhost/'),
      since,
      bytes: Uint8Array.of(1, 2),
    }
    await store.set('sid', { cookie: new session.Cookie(), user: undefined, fields } as unknown as SessionData)
    const found = await store.get('sid')
    expect(found).not.toHaveProperty('user')
    expect(found?.fields).toEqual({
      price: { amount: 5, unit: 'EUR' },
      list: [{ amount: 1, unit: 'USD' }, null],
      link: 'http://localhost/',
      since: since.toJSON(),
      bytes: { 0: 1, 1: 2 },
    })
  })

  it('SojournStore refuses data with a cycle, and the error names the path', async () => {
    const { eu } = await regionsOf(['eu'])
    const save: RequestHandler = (req, res, next) => {
      const fields: Record<string, unknown> = { good: 1 }
      fields.bad = fields
      req.session.fields = fields
      // express-session serializes a session to detect changes, so this would fail there already.
      new SojournStore({ sessions: eu }).set(req.sessionID, req.session, (error) => {
        req.session.fields = {}
        if (error) next(error)
        else res.json({})
      })
    }
    const { url, errors } = await serve(eu, { '/login': login, '/save': save, '/': show })
    const browser = new Browser()
    await browser.json('GET', `${url}/login`)
    expect((await browser.request('GET', `${url}/save`)).status).toBe(500)
    expect(errors).toEqual([
      expect.objectContaining({ code: 'INVALID_DATA', path: expect.stringMatching(/^\/fields\/bad/) }),
    ])
    expect(await browser.json('GET', url)).not.toHaveProperty('fields.good')
  })
})
