/** A shop whose users log in at an OpenID provider. A logout there ends the session of that device, and its socket. */
import cluster from 'node:cluster'
import net from 'node:net'
import { fileURLToPath } from 'node:url'
import express from 'express'
import * as oidc from 'openid-client'
import { endSignal, isSojournError, openRegion, withLock } from 'sojourn'
import { devicesRouter } from 'sojourn/devices'
import { session } from 'sojourn/express'
import { logoutTokens } from 'sojourn/identity'
import { WebSocketServer } from 'ws'
import { isProduct } from './catalog.js'
import { renderMessage, renderShop, showError } from './page.js'

// The defaults match provider.js.
const { APP_URL = 'http://localhost:3000', PORT = 3000, ISSUER = 'http://127.0.0.1:3001' } = process.env
const { CLIENT_ID = 'shop', CLIENT_SECRET = 'the secret of the shop' } = process.env
// For several regions: REGION=eu LINK_PORT=7101 PEERS='{"us":"ws://127.0.0.1:7102"}', and the reverse.
const { REGION = 'eu', LINK_PORT, PEERS = '{}', SOJOURN_SECRET } = process.env

const isLocal = new URL(ISSUER).hostname === '127.0.0.1'
const provider = await oidc.discovery(new URL(ISSUER), CLIENT_ID, {}, oidc.ClientSecretBasic(CLIENT_SECRET), {
  execute: isLocal ? [oidc.allowInsecureRequests] : [],
  timeout: 8, // seconds; other requests wait ten for the lock
})
const { issuer, jwks_uri } = provider.serverMetadata()
const logouts = logoutTokens({ issuer, audience: CLIENT_ID, keys: async () => (await fetch(jwks_uri)).json() })

const sessions = await openRegion({
  region: REGION,
  location: process.env.SOJOURN_LOCATION ?? `./data/${REGION}`, // In production, an absolute path.
  secret: SOJOURN_SECRET,
  ...(LINK_PORT && { listen: { port: Number(LINK_PORT) }, peers: JSON.parse(PEERS) }),
})
const middleware = session({
  sessions,
  cookie: { url: APP_URL },
  subject: (session) => session.claims?.sub,
  auth: (session) => session.claims, // sid, acr, amr and iat
  // Overlapping requests keep each other's products and open logins, and their quantities add up.
  merge: ['/cart', '/logins'],
  counters: ['/cart/*'],
  cacheControl: 'private, no-store', // so that the Back button shows no account after a logout
})

/** Tokens are refreshed half a minute early, so that none expires on its way. */
const tokensOf = (response, previous) => ({
  access: response.access_token,
  refresh: response.refresh_token ?? previous?.refresh,
  refreshAt: Date.now() + ((response.expires_in ?? 300) - 30) * 1000,
})

/** A refresh token works once, so only one request may spend it. */
const accessToken = async (session) => {
  const isDue = () => Date.now() >= session.tokens.refreshAt
  if (isDue())
    await withLock(session, async () => {
      if (!isDue()) return // another request was first
      session.tokens = tokensOf(await oidc.refreshTokenGrant(provider, session.tokens.refresh), session.tokens)
    })
  return session.tokens.access
}

const app = express()
app.use(express.static(fileURLToPath(new URL('public', import.meta.url))))

// The provider calls one region, and the logout reaches all. After a failure, it can send the token again.
app.post('/backchannel-logout', express.urlencoded(), async (req, res) => {
  await logouts.end(req.body?.logout_token, sessions)
  res.set('cache-control', 'no-store').end()
})

app.use(middleware)

app.get('/', (req, res) => {
  // Start a visitor's session with the page. Otherwise, the first clicks in two tabs would each start one.
  req.session.cart ??= {}
  res.send(renderShop(req.session))
})

app.param('product', (_req, res, next, id) => (isProduct(id) ? next() : res.sendStatus(404)))

app.post('/cart/:product', ({ session, params: { product } }, res) => {
  session.cart ??= {}
  session.cart[product] = (session.cart[product] ?? 0) + 1
  res.redirect(303, '/')
})

app.post('/cart/:product/remove', ({ session, params: { product } }, res) => {
  delete session.cart?.[product]
  res.redirect(303, '/')
})

const MAX_OPEN_LOGINS = 5

// With ?step-up, the provider asks for a second factor.
app.get('/login', async ({ session, query }, res) => {
  // Each tab has its own state and verifier.
  const login = { state: oidc.randomState(), verifier: oidc.randomPKCECodeVerifier(), startedAt: Date.now() }
  const isStepUp = 'step-up' in query
  if (isStepUp && session.claims) login.user = session.claims.sub
  session.logins ??= []
  if (session.logins.push(login) > MAX_OPEN_LOGINS) session.logins.shift()
  const url = oidc.buildAuthorizationUrl(provider, {
    redirect_uri: `${APP_URL}/callback`,
    scope: 'openid',
    state: login.state,
    code_challenge: await oidc.calculatePKCECodeChallenge(login.verifier),
    code_challenge_method: 'S256',
    // A device that was logged out from another one still has the provider's cookie, which must not log it in again.
    prompt: 'login',
    max_age: '0',
    ...(isStepUp && { acr_values: 'mfa' }),
  })
  res.redirect(url.href)
})

app.get('/callback', async (req, res) => {
  const { session, query, originalUrl } = req
  const index = session.logins?.findIndex(({ state }) => state === query.state) ?? -1
  if (index < 0 && session.claims) return res.redirect('/') // the Back button, after the login
  if (index < 0) return res.status(400).send(renderMessage('This login is no longer open. Please log in again.'))
  const [{ state, verifier, startedAt, user }] = session.logins.splice(index, 1)
  if (query.error === 'access_denied') return res.redirect('/') // the user has cancelled
  // A browser can remove `prompt` from the address. So check that the provider has asked since the login began.
  const maxAge = Math.max(0, Date.now() - startedAt) / 1000
  const checks = { expectedState: state, pkceCodeVerifier: verifier, maxAge }
  const response = await oidc.authorizationCodeGrant(provider, new URL(originalUrl, APP_URL), checks)
  const claims = response.claims()
  if (user !== undefined && user !== claims.sub)
    return res
      .status(403)
      .send(renderMessage(`That second factor is another user's. You are still logged in as ${user}.`))
  // A visitor keeps the cart, but a second user must not get that of the first.
  if (session.claims && session.claims.sub !== claims.sub) await session.regenerate()
  req.session.claims = claims // the login: the session gets a new id
  req.session.tokens = tokensOf(response)
  res.redirect('/')
})

// The provider asks the user first, and then calls /backchannel-logout.
const providerLogoutUrl = oidc.buildEndSessionUrl(provider, { post_logout_redirect_uri: `${APP_URL}/` }).href
app.get('/provider-logout', (_req, res) => res.redirect(providerLogoutUrl))

// End the session here first, so that the logout holds even if the provider is down.
app.post('/logout', async ({ session }, res) => {
  await session.destroy()
  res.redirect(303, providerLogoutUrl)
})

app.use('/devices', devicesRouter({ sessions }))

app.use('/api', ({ session }, res, next) => (session.claims ? next() : res.status(401).json({ error: 'log in' })))

app.get('/api/profile', async ({ session }, res) => {
  const profile = await oidc.fetchUserInfo(provider, await accessToken(session), session.claims.sub)
  res.json({ user: profile.sub, acr: session.claims.acr, region: REGION, worker: process.pid })
})

app.use('/backchannel-logout', (error, _req, res, next) =>
  isSojournError(error, 'TOKEN_INVALID') ? res.status(400).json({ error: 'invalid_request' }) : next(error),
)

app.use('/api', async (error, { session }, res, _next) => {
  // The provider no longer accepts the login.
  const isRevoked = error.error === 'invalid_grant'
  if (isRevoked) await session.destroy()
  // With SESSION_NOT_FOUND, another request has logged out, or has logged in again, and its cookie must stay.
  if (isRevoked || isSojournError(error, 'SESSION_NOT_FOUND')) return res.status(401).json({ error: 'log in' })
  console.error(error)
  res.status(503).json({ error: 'try again' })
})

app.use(showError)

const server = app.listen(PORT, (error) => {
  if (error) throw error
  console.log(`${REGION} http://localhost:${server.address().port}`)
  process.send?.('listening')
})

const sockets = new WebSocketServer({ server })
sockets.on('connection', (socket, req) => {
  socket.on('error', console.error)
  const refuse = () => socket.close(4401, 'log in')
  // Pages of any site can open a socket.
  if (req.headers.origin !== new URL(APP_URL).origin) return socket.close(4403, 'another site')
  middleware(req, {}, (error) => {
    if (error) return socket.close(1013, 'try again')
    const ended = endSignal(req.session)
    if (ended.aborted || !req.session.claims) return refuse()
    ended.addEventListener('abort', refuse)
    socket.send(`Connected as ${req.session.claims.sub}`)
  })
})

let isStopping = false
const stop = () => {
  if (isStopping) return
  isStopping = true
  for (const socket of sockets.clients) socket.close(1001)
  // Other processes take the sessions over now, even if an open stream keeps this one from closing.
  sessions.drain()
  // Proxies keep using their connections until a response closes them.
  server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
  // On Node.js 26, server.close() also drops connections whose first request is on its way. Give those a second.
  setTimeout(() => server.closeIdleConnections(), 1000).unref()
  net.Server.prototype.close.call(server, async () => {
    await sessions.close()
    cluster.worker?.disconnect() // process.exit() could lose a request
  })
}
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, stop)
