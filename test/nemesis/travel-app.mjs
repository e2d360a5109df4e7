/** The shop of the situation `travel`, with the middleware or with express-session. Every page shows the session. */
import express from 'express'
import expressSession from 'express-session'
// The name `sojourn` would mean the last packed build.
import { SojournStore, session } from '../../packages/sojourn/dist/express.js'

const SECRET = 'the secret of the travelling shop, which signs nothing of value'

const SESSIONS = {
  follow: (sessions) => session({ sessions, subject: (data) => data.user, cookie: { insecureLocalhost: true } }),
  middleware: (sessions) =>
    session({ sessions, follow: false, subject: (data) => data.user, cookie: { insecureLocalhost: true } }),
  store: (sessions) =>
    expressSession({ store: new SojournStore({ sessions }), secret: SECRET, resave: false, saveUninitialized: false }),
}

/** Calls a method of the session that takes a callback. The middleware's also do. */
const call = (request, method) =>
  new Promise((resolve, reject) => request.session[method]((error) => (error ? reject(error) : resolve())))

export const createApp = (kind, sessions) => {
  const app = express()
  const route = (method, path, change) =>
    app[method](path, async (request, response) => {
      const { user, csrf, state, cart } = request.session
      const page = JSON.stringify({ user, csrf, state, cart })
      await change(request, request.params.value, response)
      response.end(page)
    })
  const logIn = async (request, user) => {
    const { cart } = request.session
    if (kind === 'store') await call(request, 'regenerate')
    for (const used of ['csrf', 'state']) delete request.session[used]
    Object.assign(request.session, { user, ...(cart && { cart }) })
  }
  app.use(SESSIONS[kind](sessions))
  route('get', '/page/:value', () => {})
  route('get', '/form/:value', ({ session }, csrf) => Object.assign(session, { csrf }))
  route('get', '/oauth/:value', ({ session }, state) => Object.assign(session, { state }))
  route('get', '/callback/:value', logIn)
  route('post', '/login/:value', logIn)
  route('post', '/cart/:value', ({ session }, item) =>
    Object.assign(session, { cart: [...(session.cart ?? []), item] }),
  )
  route('post', '/logout/:value', async (request, _value, response) => {
    await call(request, 'destroy')
    if (kind === 'store') response.clearCookie('connect.sid')
  })
  return app
}
