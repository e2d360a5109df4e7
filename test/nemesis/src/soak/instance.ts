/** One process of the app in examples/production, which the soak starts, stops and measures. */
import { type ChildProcess, fork } from 'node:child_process'
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { pause } from '../pause.js'
import type { Addresses, ProbeCall, ProbeMethods, ProbeReply, Usage } from './probe.js'

export const ROOT = fileURLToPath(new URL('../../../..', import.meta.url))
const REGION_LINE = "region: 'eu',"
const PROCESSES_LINE = 'processes: { host: HOST },'
const LOGIN_LINE = 'req.session.user = req.body.user'
const EVENTS_ROUTE = "app.get('/events', (_req, res) => res.type('text/event-stream').write(':\\n\\n'))\n"
const TIMEOUT_MS = 30_000
const HEALTH_EVERY_MS = 250
/** A starved instance gets this much CPU time between its stalls, as under a small limit, unless it is idle. */
const SLICE_CPU_MS = 40
const MAX_SLICE_MS = 200
const STALLS_MS = [300, 1_000, 500, 2_000, 700, 3_000]

/**
 * Copies the app into an empty directory, adds the probe, and returns the file. The variable `PROCESSES` can add
 * to the option of that name, a login can store `tokens`, and `/events` is an endless stream.
 * @param hasOptions lets the variable `OPTIONS` replace the name of the region with options of `openRegion`
 */
export const installApp = (directory: string, hasOptions: boolean): string => {
  const app = readFileSync(join(ROOT, 'examples/production/app.js'), 'utf8')
  if (!app.includes(REGION_LINE)) throw new Error(`examples/production/app.js has no line ${REGION_LINE}`)
  const probe = JSON.stringify(join(ROOT, 'test/nemesis/dist/soak/probe.js'))
  const code = (hasOptions ? app.replace(REGION_LINE, '...JSON.parse(process.env.OPTIONS),') : app).replace(
    PROCESSES_LINE,
    "processes: { host: HOST, ...JSON.parse(process.env.PROCESSES ?? '{}') },",
  )
  const file = join(directory, 'app.mjs')
  const withTokens = code.replace(
    LOGIN_LINE,
    `if (req.body.tokens) req.session.tokens = req.body.tokens\n${LOGIN_LINE}`,
  )
  writeFileSync(file, `${withTokens}${EVENTS_ROUTE}import { probe } from ${probe}\nprobe(server, sessions)\n`)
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
  /** The name and value of the first cookie that it sets. */
  readonly cookie: string | undefined
}

export class Instance {
  /** Resolves with the exit code or the signal. */
  readonly ended: Promise<number | string>
  readonly #child: ChildProcess
  // A shorter time than the server's, so that it never closes a connection that is about to be used.
  readonly #agent = new Agent({ keepAlive: true, timeout: 2000 })
  #addresses: Addresses | undefined
  /** The calls of the probe that wait for their replies, by id. */
  readonly #calls = new Map<number, (value: unknown) => void>()
  #lastCallId = 0
  #isHealthy = false
  #isRunning = true

  /** @param print gets each line of the app's output */
  constructor(file: string, env: NodeJS.ProcessEnv, print: (line: string) => void) {
    // Detached, so that an interrupt in the terminal reaches only the soak.
    this.#child = fork(file, {
      cwd: join(file, '..'),
      env: { ...env, NODE_ENV: 'production', HOST: '127.0.0.1', PORT: '0' },
      execArgv: ['--expose-gc', '--heapsnapshot-signal=SIGUSR2'],
      silent: true,
      detached: true,
    })
    for (const input of [this.#child.stdout!, this.#child.stderr!]) createInterface({ input }).on('line', print)
    this.#child.on('message', (message: Addresses | ProbeReply) => {
      if ('port' in message) this.#addresses = message
      else this.#calls.get(message.id)?.(message.value)
    })
    this.ended = new Promise((resolve) =>
      this.#child.once('close', (code, signal) => {
        this.#isRunning = this.#isHealthy = false
        for (const answer of this.#calls.values()) answer(undefined)
        this.#agent.destroy()
        resolve(code ?? signal!)
      }),
    )
  }

  /** True while a load balancer would send it requests. */
  get isHealthy(): boolean {
    return this.#isHealthy
  }

  get isListening(): boolean {
    return this.#isRunning && this.#addresses !== undefined
  }

  /** The CPU time of the main thread so far. Linux only. */
  get cpuMs(): number {
    return Number.parseInt(readFileSync(`/proc/${this.#child.pid}/schedstat`, 'utf8'), 10) / 1e6
  }

  signal(signal: 'SIGSTOP' | 'SIGCONT' | 'SIGTERM' | 'SIGHUP'): void {
    this.#child.kill(signal)
  }

  /**
   * Gives it about 3 % of a core for this long, in slices between stalls of up to 3 s. Linux only.
   * @param firstStall lets several instances stall at different times
   */
  async starve(ms: number, firstStall = 0): Promise<void> {
    for (let step = firstStall, end = Date.now() + ms; Date.now() < end; step++) {
      this.signal('SIGSTOP')
      await pause(STALLS_MS[step % STALLS_MS.length]!)
      this.signal('SIGCONT')
      const [cpuMs, sliceEnd] = [this.cpuMs + SLICE_CPU_MS, Date.now() + MAX_SLICE_MS]
      while (this.cpuMs < cpuMs && Date.now() < sliceEnd) await pause(5)
    }
  }

  get links(): Addresses['links'] {
    return this.#addresses?.links
  }

  /** Resolves with true when its health check passes, and with false if it ends before. */
  async ready(): Promise<boolean> {
    while (this.#isRunning && !(await this.#check())) await pause(HEALTH_EVERY_MS)
    return this.#isHealthy
  }

  /** Sends the signal, and keeps it in the load balancer until its health check fails. */
  async stop(signal: 'SIGTERM' | 'SIGKILL'): Promise<number | string> {
    this.#child.kill(signal)
    while (await this.#check()) await pause(HEALTH_EVERY_MS)
    return this.ended
  }

  async #check(): Promise<boolean> {
    const response = this.#addresses && (await this.send({ method: 'GET', path: '/health' }).catch(() => undefined))
    this.#isHealthy = this.#isRunning && response?.status === 200
    return this.#isHealthy
  }

  /** Rejects if there is no complete response in time. */
  send({ method, path, cookie, body }: Request): Promise<Response> {
    const headers = { 'sec-fetch-site': 'same-origin', 'content-type': 'application/json', ...(cookie && { cookie }) }
    const target = { host: '127.0.0.1', port: this.#addresses!.port, agent: this.#agent }
    return new Promise((resolve, reject) => {
      request({ ...target, method, path, headers, signal: AbortSignal.timeout(TIMEOUT_MS) }, (response) => {
        const cookie = response.headers['set-cookie']?.[0]?.split(';')[0]
        text(response).then((text) => resolve({ status: response.statusCode!, text, cookie }), reject)
      })
        .on('error', reject)
        .end(body && JSON.stringify(body))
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
  call<K extends keyof ProbeMethods>(
    method: K,
    ...args: Parameters<ProbeMethods[K]>
  ): Promise<ReturnType<ProbeMethods[K]> | undefined> {
    if (!this.isListening) return Promise.resolve(undefined)
    const id = ++this.#lastCallId
    return new Promise((resolve) => {
      const answer = (value?: unknown) => {
        clearTimeout(timer)
        this.#calls.delete(id)
        resolve(value as ReturnType<ProbeMethods[K]> | undefined)
      }
      const timer = setTimeout(answer, TIMEOUT_MS)
      this.#calls.set(id, answer)
      this.#child.send({ id, method, args } satisfies ProbeCall, (error) => error && answer())
    })
  }

  /** Resolves with undefined if it is not serving. */
  async measure(): Promise<Usage | undefined> {
    return this.#isHealthy ? this.call('measure') : undefined
  }
}
