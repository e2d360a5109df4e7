/** A server with a stack of middleware, and a browser that plays histories against it. */
import { once } from 'node:events'
import http from 'node:http'
import http2 from 'node:http2'
import { createRequire } from 'node:module'
import type { AddressInfo } from 'node:net'
import type { Readable } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { createGunzip } from 'node:zlib'
import type { AnyData } from '@sojourn/core'
import type { MiddlewareOptions } from '@sojourn/middleware'
import express from 'express'
import { WebSocket } from 'ws'
import { call, dataOf, handle, type Work } from './handler.js'
import { type History, IDLE_MS, type Layer, type Plan } from './history.js'
import type { Context, Host, Middleware, Parts } from './hosts.js'

const require = createRequire(import.meta.url)

/** Ends a history that hangs. */
const TIMEOUT_MS = Number(process.env.SOJOURN_PATIENCE_MS ?? 60_000)
const UPLOAD = '--x\r\nContent-Disposition: form-data; name="file"; filename="scan.pdf"\r\n\r\n%PDF\r\n--x--\r\n'
/** More than any call of the store takes. */
const UPLOAD_TURNS = 10
const METHODS: Partial<Record<Plan['kind'], string>> = { head: 'HEAD', upload: 'POST', preflight: 'OPTIONS' }
const LAST: Plan = { kind: 'page', wait: 0.6, steps: ['send'] }
/** express-session sends the headers before it ends a response, so its bodies have no length, and are compressed sooner. */
const UNCOMPARED = /^(?:date|content-length|content-encoding|transfer-encoding|:status)$/

const LAYERS: Record<Layer, Middleware> = {
  compression: require('compression')({ threshold: 1, level: 1, filter: () => true }),
  helmet: require('helmet')(),
  nocache: require('nocache')(),
  'no CDN'(_request, response, next) {
    response.setHeader('cdn-cache-control', 'no-store')
    response.setHeader('x-accel-expires', '0')
    response.setHeader('cache-control', 's-maxage=0')
    next()
  },
  cors: require('cors')({ origin: true }),
  morgan: require('morgan')((tokens: AnyData, request: AnyData, response: AnyData) => {
    if (!request.headers.upgrade) request.trace.push(`logged ${tokens.url(request, response)}`)
  }),
  multer: require('multer')().single('file'),
  static: express.static(fileURLToPath(new URL('../apps/next', import.meta.url)), { maxAge: '1d' }),
}

const chain =
  (layers: () => readonly Middleware[]): Middleware =>
  (request, response, next) => {
    const from = ([first, ...others]: readonly Middleware[]): void =>
      first ? first(request, response, (error) => (error ? next(error) : from(others))) : next()
    from(layers())
  }

export interface Clock {
  now(): number
  advance(ms: number): void
}

/** @param session the options of the adapter, or express-session */
export const openSite = async (host: Host, protocol: string, session: MiddlewareOptions | Middleware, clock: Clock) => {
  const isHttp2 = protocol === 'HTTP/2'
  const server = (isHttp2 ? http2.createServer() : http.createServer({ keepAliveTimeout: 0 })) as http.Server
  const site = new Site({ ...host, hasSockets: host.hasSockets && !isHttp2 }, clock)
  server.on('request', (request, response) => site.arrived(request, response))
  await host.mount(server, site.parts(session))
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const [client, agent] = [isHttp2 ? http2.connect(url) : undefined, new http.Agent({ keepAlive: true })]
  const send: Send = async (method, path, headers, body) => {
    if (client) {
      const stream = client.request({ ':method': method, ':path': path, ...headers }, { endStream: !body })
      const [head] = await once(body ? stream.end(body) : stream, 'response')
      return { status: head[':status'], headers: head, body: stream }
    }
    const [response] = await once(http.request(url + path, { method, headers, agent }).end(body), 'response')
    return { status: response.statusCode, headers: response.headers, body: response }
  }
  return {
    play: (history: History) => site.play(history, url, send),
    close() {
      client?.destroy()
      agent.destroy()
      server.close()
    },
  }
}

type Fields = Record<string, string>
type Send = (
  ...request: [method: string, path: string, headers: Fields, body: string | undefined]
) => Promise<{ status: number; headers: Record<string, AnyData>; body: Readable }>

class Site {
  readonly #host: Host
  readonly #clock: Clock
  #history!: History
  #work!: Work
  /** The ends of the current response and its handler. */
  #running: Promise<unknown>[] = []
  readonly #cookies = new Map<string, { value: string; until: number }>()

  constructor(host: Host, clock: Clock) {
    this.#host = host
    this.#clock = clock
  }

  arrived(request: AnyData, response: AnyData): void {
    request.trace = this.#work.trace
    this.#running.push(once(response, 'close'))
  }

  parts(session: MiddlewareOptions | Middleware): Parts {
    const isReference = typeof session === 'function'
    return {
      before: chain(() => [...this.#history.before.map((name) => LAYERS[name]), ...(isReference ? [session] : [])]),
      options: isReference ? undefined : session,
      after: chain(() => this.#history.after.map((name) => LAYERS[name])),
      guard: ({ request, holder, send }) => {
        if (request.url !== '/account' || holder.session.user) return false
        holder.session.returnTo = this.#work.name
        send(401, 'Log in first')
        return true
      },
      handle: (context) => {
        const handled = this.#handle(context)
        this.#running.push(handled)
        return handled
      },
      connected: async (socket, { session }) => {
        const found = dataOf(session)
        if (session.user) await call(Object.assign(session, { note: this.#work.name }), 'save')
        socket.send(found)
      },
    }
  }

  async #handle(context: Context): Promise<void> {
    const { request, holder } = context
    if (request.method === 'POST') {
      for (let each = 0; each < UPLOAD_TURNS; each++) await turn()
      this.#clock.advance(0.6 * IDLE_MS)
      holder.session.file = `${this.#work.name} ${request.file?.originalname}`
    }
    await handle(context, this.#work)
  }

  /** Returns all that the browser and the app have seen. */
  async play(history: History, url: string, send: Send): Promise<unknown[]> {
    this.#history = history
    this.#cookies.clear()
    const [seen, sockets]: [unknown[], WebSocket[]] = [[], []]
    const browse = async () => {
      for (const [index, plan] of [...history.requests, LAST].entries()) {
        this.#clock.advance(plan.wait * IDLE_MS)
        if (plan.kind !== 'socket') seen.push(await this.#exchange(`r${index}`, plan, send))
        else if (this.#host.hasSockets) {
          this.#work = { name: `r${index}`, steps: [], trace: [], received: async () => {} }
          sockets.push(new WebSocket(`${url}/socket`, { headers: this.#cookieHeader() }))
          seen.push(String(await once(sockets.at(-1)!, 'message')))
        }
      }
    }
    let timer: NodeJS.Timeout | undefined
    const hung = new Promise((_, reject) => {
      timer = setTimeout(() => reject(new Error(`hangs after ${JSON.stringify(this.#work)}`)), TIMEOUT_MS)
    })
    await Promise.race([browse(), hung]).finally(() => {
      clearTimeout(timer)
      for (const socket of sockets) socket.terminate()
    })
    return seen
  }

  #cookieHeader(): Fields {
    const live = [...this.#cookies].filter(([, { until }]) => until > this.#clock.now())
    return live.length > 0 ? { cookie: live.map(([name, { value }]) => `${name}=${value}`).join('; ') } : {}
  }

  #keep(line: string): void {
    const [, name, value] = /^([^=]*)=([^;]*)/.exec(line)!
    const [maxAge, expires] = [/Max-Age=(\d+)/.exec(line)?.[1], /Expires=([^;]*)/.exec(line)?.[1]]
    const until = maxAge ? this.#clock.now() + Number(maxAge) * 1_000 : expires ? Date.parse(expires) : Infinity
    this.#cookies.set(name!, { value: value!, until })
  }

  async #exchange(name: string, { kind, steps }: Plan, send: Send) {
    let [text, arrived] = ['', () => {}]
    const received = async (length: number) => {
      while (text.length < length)
        await new Promise<void>((resolve) => {
          arrived = resolve
        })
    }
    const trace: unknown[] = []
    this.#work = { name, steps, trace, received }
    this.#running = []
    const upload = kind === 'upload' ? UPLOAD : undefined
    const asked = {
      'accept-encoding': this.#history.encoding,
      ...(upload && { 'content-type': 'multipart/form-data; boundary=x', 'content-length': `${upload.length}` }),
      ...this.#cookieHeader(),
    }
    const path = kind === 'file' ? '/sessions.js' : `/${kind}`
    const { status, headers, body } = await send(METHODS[kind] ?? 'GET', path, asked, upload)
    for (const line of headers['set-cookie'] ?? []) this.#keep(line)
    for await (const chunk of headers['content-encoding'] ? body.pipe(createGunzip()) : body) {
      text += chunk
      arrived()
    }
    for (const running of this.#running) await running
    return {
      status,
      headers: comparedOf(headers),
      text: text.replace(/x{99,}/g, (x) => `${x.length}x`),
      trace: trace.map(String).sort(),
    }
  }
}

/** A response with the session's cookie is private. */
const comparedOf = (headers: Record<string, AnyData>) => ({
  ...Object.fromEntries(Object.entries(headers).filter(([name]) => !UNCOMPARED.test(name))),
  'set-cookie': (headers['set-cookie'] ?? []).filter((line: string) => !/^[^=]*sid/.test(line)),
  'cache-control': (headers['cache-control'] ?? '').replace(/(?:private|s-maxage=0)(?:, )?/g, ''),
})
