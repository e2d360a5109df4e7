/** A move from a store that keeps BSON, as connect-mongodb-session does. */
import { promisify } from 'node:util'
import type { SyncedStore } from '@sojourn/middleware/express'
import { BSON, Decimal128, ObjectId } from 'mongodb'
import { afterEach, expect, it, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, regionsOf, serve, show, view } from '#support/adapters/express-app.js'

afterEach(closeOpened)

const owner = new ObjectId()
const item = { id: new ObjectId(), price: new Decimal128('1.50') }
const FIELDS = { owner, ownerText: `${owner}`, cart: [{ id: owner }, item], pattern: /a/i, since: new Date(0) }

it('no write of syncWith changes a type in the previous store, and a warning names the fields', async () => {
  using warned = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  const entries = new Map<string, Uint8Array>()
  const set: SyncedStore['set'] = (id, data, done) => done(null, entries.set(id, BSON.serialize(data)))
  const syncWith: SyncedStore = {
    get: (id, done) => done(null, entries.has(id) && BSON.deserialize(entries.get(id)!)),
    set,
    touch: set,
    destroy: (id, done) => done(null, entries.delete(id)),
  }
  const { eu } = await regionsOf(['eu'])
  const routes: Parameters<typeof serve>[1] = {
    '/': show,
    '/view': view,
    '/login': login,
    '/assign': (req, res) => void res.json(Object.assign(req.session, { fields: FIELDS })),
    '/shift': (req, res) => void res.json((req.session.fields!.cart as object[]).shift()),
    '/regenerate': async (req, res) => {
      const { fields } = req.session
      await promisify(req.session.regenerate).call(req.session)
      res.json(Object.assign(req.session, { fields }))
    },
  }
  const { url } = await serve(eu, routes, { syncWith, subject: ({ user }) => user })
  const browser = new Browser()
  const storedAfter = async (path: string) => {
    await browser.json('GET', url + path)
    return [...entries.values()].map((bytes) => BSON.deserialize(bytes).fields)
  }
  for (const path of ['/view', '/']) await storedAfter(path)
  expect(String(warned.mock.calls)).not.toContain('JSON form')

  for (const path of ['/assign', '/view', '/', '/login', '/regenerate'])
    expect(await storedAfter(path), path).toStrictEqual([FIELDS])
  await eu.update([...entries.keys()][0]!, { views: 7 })
  expect(await storedAfter('/')).toStrictEqual([FIELDS])
  expect(await storedAfter('/shift')).toStrictEqual([{ ...FIELDS, cart: [item] }])
  expect(String(warned.mock.calls)).toContain('/fields/owner (ObjectId), /fields/cart/*/id (ObjectId)')
  expect(String(warned.mock.calls)).toContain('/fields/since (Date)')
})
