/** Logins in three regions. Users see their sessions on other devices, and can end them. */
import { randomBytes } from 'node:crypto'
import express from 'express'
import { isSojournError, openRegion, PROFILES } from 'sojourn'
import { checkOrigin, sessionCookie } from 'sojourn/identity'

const REGIONS = ['eu', 'us', 'ap']
// On separate machines, give all regions the same secrets. Also set a subjectKey before you change the link secret.
const linkSecret = randomBytes(32).toString('hex')
const cookieKey = randomBytes(32).toString('hex')

const regions = await Promise.all(
  REGIONS.map((region) =>
    openRegion({
      region,
      location: `./data/${region}`,
      listen: { port: 0 },
      secret: linkSecret,
      session: { ...PROFILES.aal1, maxPerSubject: 5 },
    }),
  ),
)
for (const sessions of regions)
  for (const { region, address } of regions)
    if (region !== sessions.region) sessions.addPeer(region, `ws://127.0.0.1:${address.port}`)

// On http://localhost, the cookie has no __Host- prefix and no Secure attribute, and a warning says so.
const cookie = sessionCookie({ url: 'http://localhost', keys: [cookieKey] })

/** Sends the session's id and the position of its last write. */
const keep = (res, session) => {
  res.setHeader('set-cookie', cookie.serialize(session, { after: session.written }))
  return session
}

/** Includes the browser's writes in other regions, unless such a region is offline. */
const sessionOf = async (sessions, req) => {
  const { id, after } = cookie.read(req) ?? {}
  if (id === undefined) return undefined
  try {
    return await sessions.get(id, { after, timeout: '1s' })
  } catch (error) {
    if (isSojournError(error, 'QUORUM_UNMET')) return sessions.get(id, { read: 'local' })
    throw error
  }
}

// Only the app's own pages may write. The Host header is not used, because the client chooses it.
const origins = []

const shop = (sessions) => {
  const app = express()
  app.use(express.json())
  app.use(async (req, _res, next) => {
    // Browsers name the page that sends a write. Other programs need not.
    checkOrigin(req, { origins, withoutOrigin: 'allow' })
    req.session = await sessionOf(sessions, req)
    next()
  })

  app.get('/', async (req, res) => {
    const session = keep(res, req.session ? await sessions.touch(req.session.id) : await sessions.create({ cart: [] }))
    res.json({ region: sessions.region, user: session.subject ?? null, cart: session.data.cart })
  })
  app.post('/cart/:item', async (req, res) => {
    const session = req.session ?? (await sessions.create({ cart: [] }))
    const add = ({ cart }) => {
      cart.push(req.params.item)
    }
    const { data } = keep(res, await sessions.update(session.id, add))
    res.json({ region: sessions.region, cart: data.cart })
  })

  // Check the password first: this example trusts everybody.
  app.post('/login', async (req, res) => {
    const guest = req.session ?? (await sessions.create({ cart: [] }))
    const { user, device } = req.body
    const session = await sessions.elevate(guest.id, { subject: user, device, auth: { amr: ['pwd'] } })
    keep(res, session)
    res.json({ region: sessions.region, user: session.subject })
  })

  app.use((req, res, next) => (req.session?.subject ? next() : res.status(401).json({ error: 'log in' })))

  app.get('/devices', async (req, res) => {
    const devices = []
    for await (const { handle, device, lastUsedAt, region } of sessions.sessionsOf(req.session.subject))
      devices.push({ handle, device, lastUsedAt, region, isThis: handle === req.session.handle })
    res.json(devices)
  })
  app.delete('/devices/:handle', async (req, res) => {
    // A handle does not open a session, but users may only end their own.
    for await (const { handle } of sessions.sessionsOf(req.session.subject))
      if (handle === req.params.handle) return res.json(await sessions.endHandle(handle, { reason: 'revoked' }))
    res.status(404).json({ error: 'no such device' })
  })
  app.post('/password', async (req, res) => {
    const { subject, device } = req.session
    const session = keep(res, await sessions.elevate(req.session.id, { subject, device, auth: { amr: ['pwd'] } }))
    res.json(await sessions.endOthers(session.id, { reason: 'revoked' }))
  })
  app.post('/logout', async (req, res) => {
    await sessions.end(req.session.id, { reason: 'logout' })
    res.setHeader('set-cookie', cookie.clear())
    res.json({ region: sessions.region, user: null })
  })
  app.post('/logout-everywhere', async (req, res) => {
    const receipt = await sessions.endSubject(req.session.subject, { reason: 'logout' })
    res.setHeader('set-cookie', cookie.clear())
    res.json(receipt)
  })

  app.use((error, _req, res, _next) => {
    const status = isSojournError(error, 'CSRF_REFUSED') ? 403 : isSojournError(error, 'SESSION_NOT_FOUND') ? 401 : 503
    res.status(status).json({ error: isSojournError(error) ? error.code : 'unknown' })
  })
  return app
}

const firstPort = Number(process.env.PORT ?? 3001)
const servers = regions.map((sessions, index) => {
  const server = shop(sessions).listen(firstPort && firstPort + index, (error) => {
    if (error) throw error
    const { port } = server.address()
    origins.push(`http://localhost:${port}`, `http://127.0.0.1:${port}`)
    console.log(`${sessions.region} http://localhost:${port}`)
  })
  return server
})

const stop = async () => {
  for (const sessions of regions) sessions.drain()
  // Proxies keep using their connections until a response closes them.
  for (const server of servers)
    server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
  // Finish pending requests first, then close the regions.
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))))
  for (const sessions of regions) await sessions.close()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, stop)
