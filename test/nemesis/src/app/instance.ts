/** One process of the app in examples/production, with a probe that measures it. */

import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { Child, type Exit, type StopSignal } from '../child.js'
import { pause } from '../pause.js'
import type { Addresses, ProbeMethods, Usage } from './probe.js'

export const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))
const REGION_LINE = "region: 'eu',"
const PROCESSES_LINE = 'processes: { host: HOST },'
const LOGIN_LINE = 'req.session.user = req.body.user'
const EVENTS_ROUTE = "app.get('/events', (_req, res) => res.type('text/event-stream').write(':\\n\\n'))\n"
const ADDRESS_ROUTES = `
app.post('/address/:choice', ({ session, params }, res) => {
  session.address = params.choice
  if (params.choice === 'first') session.hasFirstRun = true
  res.end()
})
app.get('/address', ({ session: { address, hasFirstRun } }, res) => res.json({ address, hasFirstRun }))
`
const TIMEOUT_MS = 30_000
const HEALTH_EVERY_MS = 250

/**
 * Copies the app into an empty directory, adds the probe, and returns the file. The variable `PROCESSES` can add
 * to the option of that name, a login can store `tokens`, `/events` is an endless stream, and `/address` holds a field.
 * @param hasOptions lets the variable `OPTIONS` replace the name of the region with options of `openRegion`
 */
export const installApp = (directory: string, hasOptions: boolean): string => {
  const app = readFileSync(join(ROOT, 'examples/production/app.js'), 'utf8')
  if (!app.includes(REGION_LINE)) throw new Error(`examples/production/app.js has no line ${REGION_LINE}`)
  const probe = JSON.stringify(join(ROOT, 'test/nemesis/dist/app/probe.js'))
  const code = (hasOptions ? app.replace(REGION_LINE, '...JSON.parse(process.env.OPTIONS),') : app).replace(
    PROCESSES_LINE,
    "processes: { host: HOST, ...JSON.parse(process.env.PROCESSES ?? '{}') },",
  )
  const file = join(directory, 'app.mjs')
  const withTokens = code.replace(
    LOGIN_LINE,
    `if (req.body.tokens) req.session.tokens = req.body.tokens\n${LOGIN_LINE}`,
  )
  writeFileSync(
    file,
    `${withTokens}${EVENTS_ROUTE}${ADDRESS_ROUTES}import { probe } from ${probe}\nprobe(server, sessions)\n`,
  )
  symlinkSync(join(ROOT, 'node_modules'), join(directory, 'node_modules'))
  return file
}

export interface Request {
  readonly method: 'GET' | 'POST' | 'DELETE'
  readonly path: string
  readonly cookie?: string | undefined
  readonly body?: object
}

export interface Response {
  readonly status: number
  readonly text: string
  /** If it sets any cookie: the `Cookie` header of the browser's next request. */
  readonly cookie: string | undefined
}

/** Returns a `Cookie` header after a response's `Set-Cookie` lines. The session's cookie stays the first. */
export const withCookies = (header: string | undefined, lines: readonly string[]): string => {
  const pairs = [...(header ? header.split('; ') : []), ...lines.map((line) => line.split(';')[0]!)]
  return [...new Map(pairs.map((pair) => [pair.split('=')[0], pair])).values()].join('; ')
}

export class Instance extends Child {
  // A shorter time than the server's, so that it never closes a connection that is about to be used.
  readonly #agent = new Agent({ keepAlive: true, timeout: 2000 })
  #addresses: Addresses | undefined
  #isHealthy = false

  /** @param print gets each line of the app's output */
  constructor(file: string, env: NodeJS.ProcessEnv, print: (line: string) => void) {
    super(['--expose-gc', '--heapsnapshot-signal=SIGUSR2', file], {
      cwd: join(file, '..'),
      env: { ...env, NODE_ENV: 'production', HOST: '127.0.0.1', PORT: '0' },
      // An interrupt in the terminal must reach only the nemesis.
      detached: true,
      print,
      onMessage: (addresses: Addresses) => {
        this.#addresses = addresses
      },
    })
    void this.ended.then(() => {
      this.#isHealthy = false
      this.#agent.destroy()
    })
  }

  /** True while a load balancer would send it requests. */
  get isHealthy(): boolean {
    return this.#isHealthy
  }

  get isListening(): boolean {
    return !this.hasEnded && this.#addresses !== undefined
  }

  get links(): Addresses['links'] {
    return this.#addresses?.links
  }

  /** Resolves with true when its health check passes, and with false if it ends before. */
  async ready(): Promise<boolean> {
    while (!this.hasEnded && !(await this.#check())) await pause(HEALTH_EVERY_MS)
    return this.#isHealthy
  }

  /** Sends the signal, and keeps it in the load balancer until its health check fails. */
  override async stop(signal: StopSignal, withinMs?: number): Promise<Exit> {
    void super.stop(signal, withinMs)
    while (await this.#check()) await pause(HEALTH_EVERY_MS)
    return this.ended
  }

  async #check(): Promise<boolean> {
    const response = this.#addresses && (await this.send({ method: 'GET', path: '/health' }).catch(() => undefined))
    this.#isHealthy = !this.hasEnded && response?.status === 200
    return this.#isHealthy
  }

  /** Rejects if there is no complete response in time. */
  send({ method, path, cookie, body }: Request): Promise<Response> {
    const headers = { 'sec-fetch-site': 'same-origin', 'content-type': 'application/json', ...(cookie && { cookie }) }
    const target = { host: '127.0.0.1', port: this.#addresses!.port, agent: this.#agent }
    return new Promise((resolve, reject) => {
      request({ ...target, method, path, headers, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
        const lines = response.headers['set-cookie']
        const next = lines && withCookies(cookie, lines)
        text(response).then((text) => resolve({ status: response.statusCode!, text, cookie: next }), reject)
      })
        .on('error', reject)
        .end(body && JSON.stringify(body))
    })
  }

  /**
   * Posts on a new connection, so that successive calls reach a busy app in order.
   * @returns the status, or undefined if the request has failed or was cancelled
   */
  click(path: string, cookie: string, cancelAfterMs = TIMEOUT_MS): Promise<number | undefined> {
    const target = { host: '127.0.0.1', port: this.#addresses!.port, path, agent: false }
    return new Promise((resolve) => {
      request({ ...target, method: 'POST', headers: { cookie }, signal: AbortSignal.timeout(cancelAfterMs) })
        .on('response', (response) => resolve(response.resume().statusCode))
        .on('error', () => resolve(undefined))
        .end()
    })
  }

  /** Opens an event stream, which stays open until the instance ends. */
  openStream(): Promise<void> {
    return new Promise((resolve, reject) => {
      const target = { host: '127.0.0.1', port: this.#addresses!.port, path: '/events', agent: false }
      request(target, (response) => resolve(void response.on('error', () => {}).resume()))
        .on('error', reject)
        .end()
    })
  }

  /** Calls the probe. Resolves with undefined if the instance is not listening, or does not reply in time. */
  async call<K extends keyof ProbeMethods>(
    method: K,
    ...args: Parameters<ProbeMethods[K]>
  ): Promise<ReturnType<ProbeMethods[K]> | undefined> {
    if (!this.isListening) return undefined
    return (await this.exchange(method, args, TIMEOUT_MS)).value as ReturnType<ProbeMethods[K]> | undefined
  }

  /** Resolves with undefined if it is not serving. */
  async measure(): Promise<Usage | undefined> {
    return this.#isHealthy ? this.call('measure') : undefined
  }
}
