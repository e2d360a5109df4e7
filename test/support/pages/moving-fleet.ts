/** Processes of an app that moves to Sojourn, behind a load balancer, and browsers that know what they must see. */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { expect } from 'vitest'
import { Browser } from '../adapters/browser.js'
import { freePort } from '../free-port.js'
import { BARE_ENV } from '../processes/bare-env.js'
import { outputOf } from '../processes/child-output.js'
import { seeded } from '../seeded.js'
import { ROOT } from '../sources.js'
import { until } from '../until.js'

interface Instance {
  readonly url: string
  readonly child: ChildProcess
}

export class Fleet {
  /** The instances that get requests. */
  readonly instances: Instance[] = []
  readonly #stops: (() => Promise<unknown>)[] = []
  readonly #random = seeded(1)
  readonly #balancer = createServer((incoming, response) => {
    const { url } = this.instances[this.#random.below(this.instances.length)]!
    const { method, headers } = incoming
    const outgoing = request(url + incoming.url, { method, headers, agent: false }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
    )
    incoming.pipe(outgoing).on('error', (error) => response.destroy(error))
  }).listen(0, '127.0.0.1')

  get url(): string {
    return `http://127.0.0.1:${(this.#balancer.address() as AddressInfo).port}`
  }

  /** Starts an instance. Once it is healthy, it takes this place in the balancer, and the previous one is stopped. */
  async deploy(place: number, code: string, env: Record<string, string>): Promise<void> {
    const PORT = String(await freePort())
    const options = { cwd: join(ROOT, 'packages/sojourn'), env: { ...BARE_ENV, ...env, HOST: '127.0.0.1', PORT } }
    const child = spawn(process.execPath, ['--input-type=module', '--eval', code], options)
    const { ended } = outputOf(child)
    this.#stops.push(() => Promise.all([child.kill('SIGKILL'), ended]))
    const url = `http://127.0.0.1:${PORT}`
    await until(async () => {
      if (child.exitCode !== null) throw new Error((await ended).stderr)
      return (await fetch(`${url}/health`).catch(() => undefined))?.ok
    }, 'a healthy instance')
    this.instances[place]?.child.kill('SIGTERM')
    this.instances[place] = { url, child }
  }

  /** Returns the sum of a counter over all instances. */
  async metric(name: string): Promise<number> {
    const pages = await Promise.all(this.instances.map(async ({ url }) => (await fetch(`${url}/metrics`)).text()))
    return pages.reduce((sum, page) => sum + Number(new RegExp(`^${name} (\\d+)`, 'm').exec(page)?.[1] ?? 0), 0)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#stops.map((stop) => stop()))
    this.#balancer.closeAllConnections()
    await once(this.#balancer.close(), 'close')
  }
}

const VISITOR = { user: null as string | null, cart: [] as string[] }

export class Shopper {
  readonly browser = new Browser()
  readonly #fleet: Fleet
  readonly #id: number
  readonly #random
  #expected = VISITOR
  /** Copies of the browser from before each logout. */
  readonly #loggedOut: Browser[] = []

  constructor(fleet: Fleet, id: number) {
    this.#fleet = fleet
    this.#id = id
    this.#random = seeded(id)
  }

  /** Makes a random request. Reads overlap a write, as those of a page's scripts do. */
  async act(): Promise<void> {
    const action = this.#random.below(8)
    if (action === 0) return this.logIn()
    if (action === 1) return this.#logOut()
    if (action > 5) return this.#ask('GET', '/')
    const item = `item${this.#random.below(100)}`
    this.#expected = { ...this.#expected, cart: [...this.#expected.cart, item] }
    await Promise.all([this.#ask('POST', `/cart/${item}`), this.browser.json('GET', this.#fleet.url)])
  }

  logIn(): Promise<void> {
    this.#expected = { ...this.#expected, user: `user${this.#id}` }
    return this.#ask('POST', '/login', { id: this.#id, username: this.#expected.user })
  }

  #logOut(): Promise<void> {
    this.#loggedOut.push(this.browser.copy())
    this.#expected = VISITOR
    return this.#ask('POST', '/logout')
  }

  /** Checks the session, and that no cookie from before a logout opens anything. */
  async check(): Promise<void> {
    await this.#ask('GET', '/')
    for (const copy of this.#loggedOut.splice(0)) expect(await copy.json('GET', this.#fleet.url)).toEqual(VISITOR)
  }

  async #ask(method: string, path: string, body?: object): Promise<void> {
    expect(await this.browser.json(method, this.#fleet.url + path, body), `${method} ${path}`).toEqual(this.#expected)
  }
}
