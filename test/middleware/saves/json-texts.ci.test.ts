/** Fields that travel as JSON texts, compared with the general way, which decodes, copies and compares them. */
import { createServer } from 'node:http'
import { inspect } from 'node:util'
import type { AnyData } from '@sojourn/core'
import { DeferredValue, JsonText } from '@sojourn/core/internal'
import express from 'express'
import expressSession from 'express-session'
import { SojournStore } from 'sojourn'
import { session, withLock } from 'sojourn/express'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { Opened } from '#support/regions/serve.js'
import { runs } from '#support/runs.js'
import { type Seeded, seeded } from '#support/seeded.js'

const opened = new Opened()
afterEach(() => opened.close().finally(() => vi.restoreAllMocks()))

const FIELDS = ['cart', 'form', 'declared']
const KEYS = ['tea', 'milk', 'Bread', '10', '9', '', 'é"', 'constructor']
const ORDINARY = [0, 1, 12, 21, -1.5, 1e21, 'a', '$5', '{"$date":1}', '\ufeff\u2028😀', true, null]
/** Values that JSON would not keep, or that have a special stored form. */
const unusual = (): unknown[] => [
  ...[new Date(7), Buffer.from('ab'), -0, Number.NaN, undefined, '\ud800', new Array(1), Object(1)],
  ...[{ $date: 7 }, { a: 1, $ref: 2 }, { toJSON: () => 'own' }, Object.assign(Object.create(null), { b: 1, a: 2 })],
]

const pick = <T>({ below }: Seeded, items: readonly T[]): T => items[below(items.length)]!

const anyValue = (random: Seeded, depth: number): unknown => {
  if (depth > 0 && random.below(25) === 0) return pick(random, unusual())
  if (depth > 2 || (depth > 0 && random.below(2) === 0)) return pick(random, ORDINARY)
  const values = Array.from({ length: random.below(4) }, () => anyValue(random, depth + 1))
  return random.below(2) === 0 ? values : Object.fromEntries(values.map((value) => [pick(random, KEYS), value]))
}

const isContainer = (value: AnyData) => Array.isArray(value) || Object.getPrototypeOf(value ?? 0) === Object.prototype

/** Reads, assigns or edits one field. An edit may only move a key, or put an equal copy in place of a value. */
const changeOrRead = (random: Seeded, data: AnyData): void => {
  const field = pick(random, FIELDS)
  const action = random.below(12)
  if (action === 0) data[field] = anyValue(random, 0)
  else if (action === 1) delete data[field]
  else data[field] ??= anyValue(random, 0)
  if (action === 2) data[field] = Array.isArray(data[field]) ? [...data[field]] : { ...data[field], milk: 5 }
  if (action < 5) return
  const places: AnyData[] = [data[field]]
  for (const place of places) places.push(...Object.values(place).filter(isContainer))
  const place = pick(random, places)
  const key = pick(random, Object.keys(place))
  const value = place[key]
  if (Array.isArray(place)) place.splice(random.below(place.length + 1), action % 2, anyValue(random, 1))
  else if (key === undefined || action > 7) place[pick(random, KEYS)] = anyValue(random, 1)
  else if (delete place[key] && action > 5) place[key] = value
}

type Change = (data: AnyData) => unknown

const reset: Change = (data) => Object.assign(data, { cart: [{ b: 1, a: 2 }], form: { b: { d: 1, c: 2 }, a: 2 } })

/** Cases that random requests rarely reach: a change of the fields of {@link reset}, and one that overlaps it. */
const RARE_CASES: (readonly [Change, Change?])[] = [
  ...unusual().map((_, at): [Change] => [({ cart }) => cart.push(unusual()[at])]),
  [({ cart }) => delete cart[0].b && Object.assign(cart[0], { b: 1 })],
  [({ form }) => form.b.c++, (data) => Object.assign(data, { form: { ...data.form, a: 3 } })],
  [(data) => Object.assign(data, { form: { ...data.form, a: 3 } }), ({ form }) => form.b.c++],
]

/** Shows types, `-0` and the order of keys. */
const show = (data: AnyData): string =>
  inspect(
    Object.keys(data).flatMap((key) => (key === 'cookie' ? [] : [key, data[key]])),
    { depth: null, breakLength: Number.POSITIVE_INFINITY },
  )

type WayIn = 'the middleware' | 'SojournStore'
/** A client whose server declares a field sends whole saves, once it has found that out. */
type Store = 'a client' | 'a client of a server that declares a field' | 'its own replica'

/** Returns all that random requests get and store. Some save twice, take the lock, or overlap the next request. */
const historyOf = async (wayIn: WayIn, store: Store): Promise<unknown[]> => {
  const merge = store === 'a client' ? [] : ['/declared']
  // The owner caches nothing, so that each request gets the stored bytes.
  const server = await opened.serve({ region: { session: { merge }, limits: { maxCacheBytes: 1 } } })
  const history: unknown[] = []
  server.replica.on('conflict', ({ pointer, kind }) => history.push(pointer, kind))
  let overlap: (() => Promise<unknown>) | undefined
  const changes: Change[] = []
  const start = async () => {
    const sessions: AnyData = store === 'its own replica' ? server.replica : await opened.connect({ url: server.url })
    const options = { secret: 'a secret', resave: false, saveUninitialized: false }
    const cookie = { keys: ['a key that signs the cookies of this test'], url: 'http://localhost' }
    const middleware =
      wayIn === 'SojournStore'
        ? expressSession({ ...options, store: new SojournStore({ sessions }) })
        : session({ sessions, cookie })
    const app = express().set('env', 'test').use(middleware)
    app.get('/', (req: AnyData, res) => res.json(show(req.session)))
    app.get('/change', async (req: AnyData, res) => {
      changes.shift()!(req.session)
      if (changes.length > 0) await visit('change')
      res.end()
    })
    app.get('/:seed', async (req: AnyData, res) => {
      const random = seeded(Number(req.params.seed))
      req.session.user ??= 'ada'
      for (let count = 1 + random.below(2); count > 0; count--) changeOrRead(random, req.session)
      const other = overlap
      overlap = undefined
      await other?.()
      const ending = random.below(6)
      if (ending === 0)
        history.push(await new Promise((done) => req.session.save((error: AnyData) => done(error?.code))))
      if (ending === 1) await withLock(req.session, () => history.push(show(req.session)))
      if (ending < 2) changeOrRead(random, req.session)
      res.json(req.session.id)
    })
    app.use((error: AnyData, _req: AnyData, res: AnyData, _next: AnyData) => {
      history.push(error.message)
      res.status(error.status ?? 500).end()
    })
    const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
    opened.add({ close: stop })
    return url
  }
  const url = await start()
  const browser = new Browser()
  const id = await browser.json('GET', `${url}/0`)
  const visit = async (seed: number | string): Promise<unknown> =>
    history.push(seed, (await browser.request('GET', `${url}/${seed}`)).status)
  const look = async () => history.push(await browser.json('GET', url), show((await server.replica.get(id))!.data))
  for (const steps of RARE_CASES.flatMap((rare) => [[reset], rare])) {
    changes.push(...(steps as Change[]))
    await visit('change')
    if (steps[0] !== reset) await look()
  }
  for (let seed = 1; seed <= 20 + runs(100); seed++) {
    if (seed % 3 === 0) overlap = () => visit(1_000_000 + seed)
    await visit(seed)
    await look()
  }
  return history
}

describe('[REC-2] an object or array that travels as its JSON text', () => {
  it.each<[WayIn, Store]>([
    ['the middleware', 'a client'],
    ['the middleware', 'a client of a server that declares a field'],
    ['the middleware', 'its own replica'],
    ['SojournStore', 'a client'],
    ['SojournStore', 'its own replica'],
  ])('gives the results of the general way, with %s on %s', async (wayIn, store) => {
    const parse = vi.spyOn(DeferredValue.prototype, 'parse')
    const textOf = vi.spyOn(JsonText, 'of')
    const withTexts = await historyOf(wayIn, store)
    for (const { mock } of [parse, textOf]) expect(mock.results.filter(({ value }) => value).length).toBeGreaterThan(10)
    parse.mockReturnValue(undefined)
    textOf.mockReturnValue(undefined)
    expect(withTexts).toEqual(await historyOf(wayIn, store))
  })
})
