/**
 * An app in which a library replaces the global `Promise`. It prints what its users and calls get.
 * Arguments: the library, `before` or `after` Sojourn has opened, and the region's location.
 */
import { AsyncResource } from 'node:async_hooks'
import { once } from 'node:events'
import { request } from 'node:http'
import { createRequire } from 'node:module'
import { text } from 'node:stream/consumers'

const [library, moment, location] = process.argv.slice(2)
const require = createRequire(import.meta.url)
const replacePromise = () => {
  if (library === 'zone.js') require('zone.js/node')
  else globalThis.Promise = require('bluebird')
}

if (moment === 'before') replacePromise()
const { default: express } = await import('express')
const { default: expressSession } = await import('express-session')
const { default: fastify } = await import('fastify')
const { session: plugin } = await import('@sojourn/sojourn/fastify')
const { openRegion } = await import('@sojourn/region')
const { session, SojournStore } = await import('@sojourn/middleware/express')

const secret = 'the secret of this test'
const open = () => openRegion({ region: 'eu', location, secret, expectEmpty: true, processes: { host: '127.0.0.1' } })
let sessions = await open()
if (moment === 'after') replacePromise()

const unhandled = []
process.on('unhandledRejection', (error) => unhandled.push(String(error)))

/** Returns the user that a page sees after a login, and after a logout. */
const visitAsUser = async (server) => {
  // Not `fetch`, which itself fails under Bluebird.
  const send = async (method, path, cookie = '') => {
    const sent = request({ host: '127.0.0.1', port: server.address().port, method, path, headers: { cookie } })
    const [response] = await once(sent.end(), 'response')
    return { cookie: response.headers['set-cookie']?.[0].split(';')[0], text: await text(response) }
  }
  const { cookie } = await send('POST', '/login')
  const afterLogin = await send('GET', '/', cookie)
  await send('POST', '/logout', cookie)
  const afterLogout = await send('GET', '/', cookie)
  return [afterLogin.text, afterLogout.text]
}

const logInAndOut = async (middleware) => {
  const app = express().use(middleware)
  app.post('/login', (req, res, next) =>
    req.session.regenerate((error) => {
      if (error) return next(error)
      req.session.user = 'ada'
      res.end()
    }),
  )
  app.post('/logout', (req, res) => req.session.destroy(() => res.end()))
  app.get('/', (req, res) => res.send(req.session.user ?? 'a guest'))
  const server = app.listen(0, '127.0.0.1')
  await once(server, 'listening')
  return visitAsUser(server)
}

/** The same in Fastify, whose replies wait for their saves, and then for a hook with the app's kind of promise. */
const logInAndOutOfFastify = async () => {
  // Like a pool of connections, this calls back in an async context that is not the request's.
  const inPool = AsyncResource.bind(setImmediate)
  const app = fastify().register(plugin, { sessions, subject: ({ user }) => user })
  app.after(() =>
    app.addHook('onSend', (_request, _reply, payload) => new Promise((resolve) => inPool(resolve, payload))),
  )
  app.post('/login', (request, reply) => {
    request.session.user = 'ada'
    return Promise.resolve(reply.send('Welcome'))
  })
  app.post('/logout', async (request, reply) => {
    delete request.session.user
    await reply.send('Goodbye')
  })
  app.get('/', async (request) => request.session.user ?? 'a guest')
  await app.listen({ port: 0, host: '127.0.0.1' })
  return visitAsUser(app.server)
}

const inFastify = await logInAndOutOfFastify()
const middleware = await logInAndOut(session({ sessions }))
const store = new SojournStore({ sessions })
const withStore = await logInAndOut(expressSession({ store, secret, resave: false, saveUninitialized: false }))

const ids = []
for (let user = 0; user < 20; user++) ids.push((await sessions.create({ views: 0 }, { subject: `user${user}` })).id)
// Afterwards, no session is in the cache, so a database is read asynchronously.
await sessions.close()
sessions = await open()

const codeOf = async (call) => {
  try {
    await call()
  } catch (error) {
    return error.code
  }
}
/** Returns true if a login survives the logout of its user that was called before it. */
const logOutAndIn = async () => {
  const ended = sessions.endSubject('bob')
  const { id } = await sessions.create({}, { subject: 'bob' })
  await ended
  return sessions.end(id)
}
const calls = {
  update: (await sessions.update(ids[0], { theme: 'dark' })).data.theme,
  increment: (await sessions.increment(ids[1], '/views')).data.views,
  count: await sessions.count(),
  endSubject: (await sessions.endSubject('user2')).ended,
  updateOfEnded: await codeOf(() => sessions.update(ids[2], { theme: 'dark' })),
  wrongOption: await codeOf(() => sessions.get(ids[0], { read: 'some' })),
  keepsOrder: await logOutAndIn(),
  endAll: await sessions.endAll(),
}
await sessions.close()
console.log(JSON.stringify({ middleware, withStore, inFastify, calls, unhandled }))
process.exit()
