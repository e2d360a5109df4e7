/** The session API without a framework: a node:http server with a cart for each cookie. */
import { createServer, type IncomingMessage } from 'node:http'
import type { AddressInfo } from 'node:net'
import { isSojournError, openRegion, type Session, type SessionApi } from 'sojourn'

type Shop = { cart: { item: string; quantity: number }[]; views: number }

const COOKIE = 'sid'
/** In production, the app is reached over HTTPS. */
const ATTRIBUTES = `HttpOnly; SameSite=Lax; Path=/${process.env.NODE_ENV === 'production' ? '; Secure' : ''}`

const idOf = (request: IncomingMessage): string | undefined =>
  request.headers.cookie?.match(new RegExp(`(?:^|; )${COOKIE}=([\\w.-]+)`))?.[1]

/** The session of the cookie, or a new one. An unknown id is replaced. */
const sessionOf = async (sessions: SessionApi, request: IncomingMessage): Promise<Session<Shop>> => {
  const id = idOf(request)
  const session = id === undefined ? undefined : await sessions.get<Shop>(id)
  return session ?? sessions.create<Shop>({ cart: [], views: 0 })
}

const answer = async (
  sessions: SessionApi,
  request: IncomingMessage,
): Promise<[session: Session<Shop>, body: object]> => {
  const found = await sessionOf(sessions, request)
  const { id } = found
  const item = request.url?.match(/^\/cart\/(\w+)$/)?.[1]
  if (request.method === 'POST' && request.url === '/logout') {
    await sessions.end(id, { reason: 'logout' })
    return [found, {}]
  }
  if (request.method === 'POST' && item !== undefined) {
    const session = await sessions.update<Shop>(id, (draft) => {
      const line = draft.cart.find((line) => line.item === item)
      if (line) line.quantity += 1
      else draft.cart.push({ item, quantity: 1 })
    })
    return [session, { cart: session.data.cart }]
  }
  const session = await sessions.increment<Shop>(id, '/views')
  return [session, session.data]
}

const main = async (): Promise<void> => {
  const sessions = await openRegion({ region: 'eu', location: './data/eu' })
  const server = createServer((request, response) => {
    answer(sessions, request).then(
      ([session, body]) => {
        response.setHeader('set-cookie', `${COOKIE}=${session.id}; ${ATTRIBUTES}`)
        response.end(JSON.stringify(body))
      },
      (error: unknown) => {
        // The session ended during the request, or the store cannot answer now.
        response.statusCode = isSojournError(error, 'SESSION_NOT_FOUND') ? 409 : 503
        response.end(JSON.stringify({ error: isSojournError(error) ? error.code : 'unknown' }))
      },
    )
  })
  server.listen(Number(process.env.PORT ?? 3000), () => {
    console.log(`eu http://localhost:${(server.address() as AddressInfo).port}`)
  })
  const stop = (): void => {
    // Other processes take the sessions over now, even if an open stream keeps this one from closing.
    sessions.drain()
    // Proxies keep using their connections until a response closes them.
    server.prependListener('request', (_request, response) => response.setHeader('connection', 'close'))
    server.close(() => void sessions.close())
  }
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, stop)
}

await main()
