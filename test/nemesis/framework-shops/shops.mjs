/** The shops with Better Auth and Astro. They have the routes of travel-app.mjs, and their pages show only the user. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { betterAuth } from 'better-auth'
import { memoryAdapter } from 'better-auth/adapters/memory'
import { handler } from './dist/server/entry.mjs'

globalThis.driverOfRequest = new AsyncLocalStorage()

/** @param adapters the URL of the folder with Sojourn's built adapters */
export const loadShops = async (adapters) => {
  const { secondaryStorage } = await import(`${adapters}better-auth.js`)
  const { sojournDriver } = await import(`${adapters}unstorage.js`)
  const database = memoryAdapter({ user: [], account: [] })
  return {
    'better-auth': (sessions) => betterAuthShop(database, secondaryStorage({ sessions })),
    astro(sessions) {
      const driver = sojournDriver({ sessions, deletedFor: '1m' })
      return (request, response) => globalThis.driverOfRequest.run(driver, handler, request, response)
    },
  }
}

const betterAuthShop = (database, secondaryStorage) => {
  const { api } = betterAuth({
    baseURL: 'http://127.0.0.1',
    secret: 'the secret of the travelling shop, which signs nothing of value',
    telemetry: { enabled: false },
    logger: { disabled: true },
    // Every page renews its session, so that renewals meet logouts.
    session: { updateAge: 0 },
    emailAndPassword: { enabled: true, password: { hash: async (text) => text } },
    database,
    secondaryStorage,
  })
  const answer = async (request, response) => {
    const [, route, name] = request.url.split('/')
    const headers = new Headers({ cookie: request.headers.cookie ?? '' })
    const call = async (method, body) => {
      const result = await api[method]({ headers, body, returnHeaders: true })
      response.appendHeader('set-cookie', result.headers.getSetCookie())
      return result.response
    }
    const user = (await call('getSession'))?.user.name
    if (route === 'logout') await call('signOut')
    if (route === 'login' || route === 'callback')
      await call('signUpEmail', { name, email: `${name}@shop.test`, password: 'a long password' })
    response.end(JSON.stringify({ user }))
  }
  return (request, response) => answer(request, response).catch(() => response.writeHead(500).end())
}
