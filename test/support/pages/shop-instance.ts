/** A process that runs the app of the production guide, and the health checks of the guide's load balancer for it. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { withCookies } from '../../nemesis/src/app/instance.js'
import { pause } from '../../nemesis/src/pause.js'
import { BARE_ENV } from '../processes/bare-env.js'
import { withoutNotice } from '../processes/child-output.js'
import { until } from '../until.js'

/** The guide's load balancer checks every second, and removes an instance after three failures. */
const CHECK_TIMEOUT_MS = 5_000
const CHECK_EVERY_MS = 1_000
const CHECKS_TO_FALL = 3

export interface Shopper {
  readonly user: string
  readonly cookie: string
}

/** The app's view of a session, and the cookie for the next request. */
export interface Shown {
  readonly user: string | null
  readonly cart: string[]
  readonly cookie: string
}

export type Hang = 'a hung handler' | 'SIGSTOP'

export class ShopInstance {
  readonly name: string
  /** True once the test has killed it, or made it hang. Its requests may fail then. */
  isHarmed = false
  readonly #url: string
  readonly #child: ChildProcess
  readonly #exit: Promise<number | null>
  /** Ends the requests that wait for a hung instance. */
  readonly #abandon = new AbortController()
  #printed = ''
  #failedChecks = CHECKS_TO_FALL
  #answeredAt: number | undefined

  /** @param launcher the words before its command, which run it on another machine */
  constructor(name: string, cwd: string, port: number, settings: NodeJS.ProcessEnv, launcher: readonly string[] = []) {
    this.name = name
    this.#url = `http://127.0.0.1:${port}`
    const env = { ...BARE_ENV, NODE_ENV: 'production', HOST: '127.0.0.1', PORT: String(port), ...settings }
    const [program, ...args] = [...launcher, process.execPath, 'app.mjs']
    this.#child = spawn(program!, args, { cwd, env })
    for (const stream of [this.#child.stdout!, this.#child.stderr!])
      stream.on('data', (chunk) => {
        this.#printed += chunk
      })
    this.#exit = once(this.#child, 'close').then(([code]) => code)
    void this.#keepChecking()
  }

  get printed(): string {
    return withoutNotice(this.#printed)
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null
  }

  /** The pid of its only child process, if it has one. */
  get keeperPid(): number | undefined {
    const { pid } = this.#child
    return (this.isRunning && Number(readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1'))) || undefined
  }

  get isInBalancer(): boolean {
    return this.isRunning && this.#failedChecks < CHECKS_TO_FALL
  }

  /** The time since `/health` last answered, with any status. A liveness check reads it. */
  get silentMs(): number {
    return performance.now() - (this.#answeredAt ?? 0)
  }

  /** The status of `/health`, or undefined without an answer. Like a load balancer, it connects anew for each check. */
  async health(): Promise<number | undefined> {
    const init = { headers: { connection: 'close' }, signal: AbortSignal.timeout(CHECK_TIMEOUT_MS) }
    const response = await fetch(`${this.#url}/health`, init).catch(() => undefined)
    if (response) this.#answeredAt = performance.now()
    return response?.status
  }

  /** Waits until it answers or has exited. */
  async started(): Promise<void> {
    await until(() => !this.isRunning || this.#answeredAt !== undefined, `the start of ${this.name}`)
  }

  /** Waits until the load balancer's latest check has passed. */
  async healthy(): Promise<void> {
    const isHealthy = () => {
      if (!this.isRunning) throw new Error(`${this.name} has exited:\n${this.printed}`)
      return this.#failedChecks === 0
    }
    await until(isHealthy, () => `${this.name} to be healthy. It printed:\n${this.printed}`)
  }

  async metrics(): Promise<string> {
    return (await fetch(`${this.#url}/metrics`)).text()
  }

  /** Makes a request of the shop. Only `/` is read with GET. @throws unless it succeeds */
  async send(path: string, { user, cookie }: Shopper): Promise<Shown> {
    const response = await fetch(this.#url + path, {
      method: path === '/' ? 'GET' : 'POST',
      headers: { cookie, 'content-type': 'application/json', 'sec-fetch-site': 'same-origin' },
      signal: AbortSignal.any([this.#abandon.signal]),
      ...(path === '/login' && { body: JSON.stringify({ user }) }),
    })
    if (!response.ok) throw new Error(`status ${response.status}: ${await response.text()}`)
    const shown = (await response.json()) as Omit<Shown, 'cookie'>
    return { ...shown, cookie: withCookies(cookie, response.headers.getSetCookie()) }
  }

  /**
   * Calls the handler that never returns, or stops the process. Resolves once the load balancer has noticed, and its users
   * have given up.
   */
  async hang(how: Hang): Promise<void> {
    this.isHarmed = true
    if (how === 'SIGSTOP') this.#child.kill(how)
    else this.send('/hang', { user: '', cookie: '' }).catch(() => {})
    await until(() => !this.isInBalancer, `the load balancer to remove ${this.name}`)
    this.#abandon.abort()
  }

  /** Sends the signal, and resolves with the exit code. */
  stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<number | null> {
    this.#child.kill(signal)
    return this.#exit
  }

  /** Resolves when its keeper has ended, too, because that has the same standard error. */
  async kill({ withKeeper = false } = {}): Promise<void> {
    const { keeperPid } = this
    this.isHarmed = true
    if (withKeeper && keeperPid) process.kill(keeperPid, 'SIGKILL')
    this.#child.kill('SIGKILL')
    await this.#exit
  }

  async #keepChecking(): Promise<void> {
    while (this.isRunning) {
      const status = await this.health()
      this.#failedChecks = status === 200 ? 0 : this.#failedChecks + 1
      await pause(CHECK_EVERY_MS)
    }
  }
}
