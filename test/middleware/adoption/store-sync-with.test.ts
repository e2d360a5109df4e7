/** `SojournStore` with `syncWith`, beside instances that have only one of the two stores. */
import { SojournStore } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import { Registry } from 'prom-client'
import { registerSyncMetrics } from 'sojourn/metrics'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, MINUTE_MS, regionsOf, serve, show, view } from '#support/adapters/express-app.js'
import { JsonStore } from '#support/adapters/json-store.js'
import { steppedClock } from '#support/regions/region.js'

afterEach(closeOpened)

const ROUTES: Record<string, RequestHandler> = {
  '/': show,
  '/login': login,
  '/view': view,
  '/save': (req, res, next) => void req.session.save((error) => (error ? next(error) : res.json({}))),
  '/logout': (req, res, next) => req.session.destroy((error) => (error ? next(error) : res.json({}))),
  '/regenerate': (req, res, next) => req.session.regenerate((error) => (error ? next(error) : res.json({}))),
  '/large': (req, res) => void res.json(Object.assign(req.session, { text: 'x'.repeat(530_000) }).user),
}

/** Starts an instance of each kind, and logs a browser in at the one with `syncWith`. */
const fleet = async () => {
  const clock = steppedClock()
  const { eu } = await regionsOf(['eu'], { ports: { clock }, session: { idleTimeout: '30m' } })
  const previous = new JsonStore(clock, 30 * MINUTE_MS)
  const options = { clock, subject: ({ user }: { user?: string }) => user }
  const store = new SojournStore({ sessions: eu, syncWith: previous, adoptTimeout: '20ms', ...options })
  const old = await serve(eu, ROUTES, { session: { store: previous } })
  const both = await serve(eu, ROUTES, { session: { store } })
  const moved = await serve(eu, ROUTES, options)
  const browser = new Browser()
  const at = ({ url }: { url: string }, path = '/') => browser.json('GET', url + path)
  const { id } = await at(both, '/login')
  return { clock, eu, previous, store, old, both, moved, browser, at, id }
}

describe('SojournStore with syncWith', () => {
  it('shares logins, changes and logouts with old instances, and counts only theirs', async () => {
    const { store, old, both, at, id } = await fleet()
    const registry = new Registry()
    registerSyncMetrics(store, registry)
    for (const instance of [old, both, both, old]) await at(instance, '/view')
    expect(await at(both)).toEqual({ user: 'ada', views: 4, id })
    await at(old, '/logout')
    expect(await at(both)).not.toHaveProperty('user')
    await at(old, '/login')
    await at(both, '/logout')
    expect(await at(old)).not.toHaveProperty('user')
    expect(store.sync).toEqual({ adopted: 1, changed: 2, removed: 1, failed: 0 })
    expect(await registry.metrics()).toContain('sojourn_sync_changed_total 2')
  })

  it('shows the app nothing of the sync, in the phase and after it', async () => {
    const { eu, store, id } = await fleet()
    for (const each of [store, new SojournStore({ sessions: eu })])
      expect(JSON.stringify([await each.get(id), await each.all()])).not.toMatch(/sojourn/i)
  })

  it('gives old instances the new id of a login that did not call regenerate', async () => {
    const { previous, old, both, at } = await fleet()
    await at(both, '/logout')
    await at(old, '/view')
    const visitor = await at(old)
    await at(both, '/login')
    expect(await at(old)).toMatchObject({ user: 'ada', views: 1 })
    expect(previous.read(visitor.id)).toBeNull()
  })

  it.each(['old', 'both', 'moved'] as const)('keeps a session that only the %s instance renews', async (kind) => {
    const { clock, eu, at, ...instances } = await fleet()
    for (let use = 0; use < 3; use++) {
      clock.advance(20 * MINUTE_MS)
      await at(instances[kind])
    }
    for (const instance of [instances.both, instances.old]) expect(await at(instance)).toMatchObject({ user: 'ada' })
    expect((await eu.endSubject('ada')).ended).toBe(1)
  })

  it.each([0, 20])('deletes the entry after endSubject, with %i minutes between requests', async (minutes) => {
    const { clock, eu, old, both, at } = await fleet()
    for (let use = 0; use < 2; use++) {
      clock.advance(minutes * MINUTE_MS)
      await at(old, '/view')
    }
    await eu.endSubject('ada')
    for (const instance of [both, old]) expect(await at(instance)).not.toHaveProperty('user')
  })

  it.each([
    ['resave', true, '/'],
    ['save()', false, '/save'],
  ])('renews an entry through %s if the store ignores touch', async (_, resave, path) => {
    const { clock, eu, previous, store, old, at } = await fleet()
    vi.spyOn(previous, 'touch').mockImplementation((_id, _data, done) => done?.())
    const saving = await serve(eu, ROUTES, { session: { store, resave } })
    for (let use = 0; use < 3; use++) {
      clock.advance(20 * MINUTE_MS)
      await at(saving, path)
    }
    for (const instance of [saving, old]) expect(await at(instance)).toMatchObject({ user: 'ada' })
  })

  it.each(['/view', '/save'])('keeps a login after %s that an instance has sought in the wrong store', async (path) => {
    const { clock, eu, old, both, moved, at, id } = await fleet()
    await at(both, path)
    const mistyped = new SojournStore({ sessions: eu, syncWith: new JsonStore(clock, MINUTE_MS), clock })
    expect(await mistyped.get(id)).toBeNull()
    for (const instance of [both, old, moved]) expect(await at(instance)).toMatchObject({ user: 'ada', id })
  })

  it('shows no reader a session whose entry it has found missing', async () => {
    const { eu, previous, store, id } = await fleet()
    previous.destroy(id)
    for (const each of [store, new SojournStore({ sessions: eu }), store])
      expect([await each.get(id), await each.all()]).toEqual([null, []])
    expect((await eu.get(id))?.data.user).toBeUndefined()
    expect(store.sync!.removed).toBe(1)
  })

  it.each([false, true])('follows a restored entry, unless its user was logged out meanwhile: %s', async (isEnded) => {
    const { eu, previous, store, id } = await fleet()
    const backup = previous.read(id)
    previous.destroy(id)
    await store.get(id)
    if (isEnded) await eu.endSubject('ada')
    previous.set(id, backup)
    expect((await store.get(id))?.user).toBe(isEnded ? undefined : 'ada')
  })

  it('finds no session right after endSubject', async () => {
    const { eu, previous, store, id } = await fleet()
    await eu.endSubject('ada')
    expect([await store.get(id), previous.read(id)]).toEqual([null, null])
  })

  it('passes a change through the session API on to old instances', async () => {
    const { eu, old, both, at, id } = await fleet()
    await eu.update(id, { views: 7 })
    for (const instance of [both, old]) expect(await at(instance)).toMatchObject({ views: 7 })
  })

  it('drops a slow save that a logout at an old instance has overtaken', async () => {
    const { previous, store, id } = await fleet()
    const read = (await store.get(id))!
    previous.destroy(id)
    await store.set(id, Object.assign(read, { views: 1 }))
    expect([previous.read(id), await store.get(id)]).toEqual([null, null])
  })

  it('sees no change in dates and bytes that went through JSON, or in keys that the store has reordered', async () => {
    const { previous, store, id } = await fleet()
    const fields = { at: new Date(0), bytes: Buffer.of(1) }
    await store.set(id, Object.assign((await store.get(id))!, { fields }))
    previous.set(id, Object.fromEntries(Object.entries(previous.read(id)).reverse()))
    expect((await store.get(id))!.fields).toEqual(JSON.parse(JSON.stringify(fields)))
    expect(store.sync!.changed).toBe(0)
  })

  it('keeps the changes that a session got with adoptFrom', async () => {
    const { eu, previous, store } = await fleet()
    previous.write('a', { views: 1 })
    const adopting = new SojournStore({ sessions: eu, adoptFrom: previous })
    await adopting.set('a', Object.assign((await adopting.get('a'))!, { views: 2 }))
    expect([await store.get('a'), previous.read('a')]).toMatchObject([{ views: 2 }, { views: 2 }])
  })

  it('keeps the session in both stores as it was if a save is too large', async () => {
    const { old, both, at, id } = await fleet()
    await expect(at(both, '/large')).rejects.toThrow('maxSessionBytes')
    for (const instance of [old, both]) expect(await at(instance)).toEqual({ user: 'ada', id })
  })
})

describe.each([
  ['fails', () => Promise.reject(new Error('away'))],
  ['never calls back', async () => {}],
])('if the previous store %s', (_, fault) => {
  it.each([
    ['get', '/'],
    ['set', '/view'],
    ['destroy', '/regenerate'],
  ] as const)('in %s, the request fails, and the user stays logged in', async (method, path) => {
    const { previous, both, browser, at, id } = await fleet()
    vi.spyOn(previous, method).mockImplementationOnce(fault)
    const failed = await browser.request('GET', both.url + path)
    expect([failed.ok, failed.headers.getSetCookie()]).toEqual([false, []])
    expect(both.errors).toMatchObject([{ code: 'UNAVAILABLE', status: 503 }])
    expect(await at(both)).toEqual({ user: 'ada', id })
  })
})
