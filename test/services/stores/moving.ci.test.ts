/** Migration from the most common express-session stores, with their real servers. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SojournStore } from '@sojourn/middleware/express'
import { openRegion } from '@sojourn/region'
import MongoStore from 'connect-mongo'
import { RedisStore } from 'connect-redis'
import type { RequestHandler } from 'express'
import session, { type Store } from 'express-session'
import { MongoClient } from 'mongodb'
import { createClient } from 'redis'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, MINUTE_MS, regionsOf, serve, show, view } from '#support/adapters/express-app.js'
import { sojourn } from '#support/processes/sojourn-process.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { hasService, startService } from '#support/services/services.js'

afterEach(closeOpened)

interface Former extends AsyncDisposable {
  readonly store: Store
  /** The arguments of `sojourn import`. */
  readonly source: readonly string[]
}

const redis = async (): Promise<Former> => {
  const service = await startService('redis')
  const client = await createClient({ url: service.url }).connect()
  return {
    store: new RedisStore({ client }),
    source: ['redis', service.url],
    async [Symbol.asyncDispose]() {
      client.destroy()
      await service[Symbol.asyncDispose]()
    },
  }
}

const postgres = async (): Promise<Former> => {
  const server = await PostgresServer.start()
  // The package has no type declarations, so its name is hidden from the compiler.
  const name = 'connect-pg-simple'
  const PgStore = (await import(name)).default(session)
  const store = new PgStore({ conString: server.url, createTableIfMissing: true, pruneSessionInterval: false })
  return {
    store,
    source: ['postgres', server.url],
    async [Symbol.asyncDispose]() {
      await store.close()
      await server[Symbol.asyncDispose]()
    },
  }
}

const mongodb = async (): Promise<Former> => {
  const service = await startService('mongod')
  const client = await new MongoClient(service.url).connect()
  return {
    store: MongoStore.create({ client, dbName: 'shop', stringify: false, autoRemove: 'disabled' }),
    source: ['mongodb', new URL('/shop', service.url).href],
    async [Symbol.asyncDispose]() {
      await client.close()
      await service[Symbol.asyncDispose]()
    },
  }
}

const logout: RequestHandler = (req, res, next) => req.session.destroy((error) => (error ? next(error) : res.json({})))
const ROUTES = { '/': show, '/login': login, '/logout': logout }

/** Returns a browser that has logged in while the app still used its previous store. */
const loggedIn = async (store: Store): Promise<Browser> => {
  const { eu } = await regionsOf(['eu'])
  const { url } = await serve(eu, ROUTES, { session: { store, cookie: { maxAge: 60 * MINUTE_MS } } })
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  return browser
}

describe.each([
  ['connect-redis', await hasService('redis'), redis],
  ['connect-pg-simple', await hasPostgres(), postgres],
  ['connect-mongo', await hasService('mongod'), mongodb],
] as const)('migrating from %s', (_, isInstalled, start) => {
  it.runIf(isInstalled)('an instance with syncWith and an old one show the same session', async () => {
    await using former = await start()
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu, syncWith: former.store })
    const routes = { ...ROUTES, '/view': view }
    const old = await serve(eu, routes, { session: { store: former.store } })
    const canary = await serve(eu, routes, { session: { store } })
    const browser = await loggedIn(store)
    for (const { url } of [canary, old, canary, canary]) await browser.json('GET', `${url}/view`)
    expect(await browser.json('GET', old.url)).toMatchObject({ user: 'ada', views: 4 })
    await browser.json('GET', `${old.url}/logout`)
    expect(await browser.json('GET', canary.url)).not.toHaveProperty('user')
    expect(store.sync).toEqual({ adopted: 0, changed: 1, removed: 1, failed: 0 })
  })

  it.runIf(isInstalled)(
    'sessions move from the previous store on first use or by a bulk import, and a logout stays final',
    async () => {
      await using former = await start()
      const [first, second] = [await loggedIn(former.store), await loggedIn(former.store)]
      const location = await mkdtemp(join(tmpdir(), 'sojourn-moving-'))
      const secret = 'sixteen characters'
      const region = await openRegion({ region: 'eu', location, secret })
      try {
        const subject = (data: { user?: string }) => data.user
        const moving = await serve(region, ROUTES, { adoptFrom: former.store, subject })
        expect(await first.json('GET', moving.url)).toMatchObject({ user: 'ada' })
        const copy = first.copy()
        await first.json('GET', `${moving.url}/logout`)

        const flags = ['--location', location, '--region', 'eu', '--subject', '/user', '--json']
        const ran = await sojourn(['import', ...former.source, ...flags], { SOJOURN_SUBJECT_KEY: secret })
        expect(ran).toMatchObject({ code: 0, stderr: '' })
        expect(JSON.parse(ran.stdout)).toMatchObject({ imported: 1, existing: 0, ended: 1, expired: 0, failed: 0 })
        const moved = await serve(region, ROUTES, { subject })
        expect(await second.json('GET', moved.url)).toMatchObject({ user: 'ada' })
        expect(await copy.json('GET', moved.url)).not.toHaveProperty('user')
        for await (const { expiresAt } of region.sessionsOf('ada'))
          expect(expiresAt - Date.now()).toBeGreaterThan(58 * MINUTE_MS)
        expect((await region.endSubject('ada')).ended).toBe(1)
        expect(await second.json('GET', moved.url)).not.toHaveProperty('user')
      } finally {
        await region.close()
        await rm(location, { recursive: true })
      }
    },
  )
})
