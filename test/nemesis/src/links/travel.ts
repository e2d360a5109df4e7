/**
 * The situation `travel`: random browsers change their region between requests, on a calm link and then behind a
 * backlog, while a balancer resets the link. A model says what one central store would have shown them.
 * - With the option `follow`, every page must equal the model.
 * - Without it, data may lag. But no login and no logout may be lost.
 */

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, type RequestListener, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { openRegion, type Region } from '@sojourn/region'
import { holdsWithin, inParallel, pause } from '../pause.js'
import { oneOf, randomFrom } from '../random.js'
import { UNLIMITED, Wan, waysBetween } from '../wan.js'
import { frameworkShops } from './framework-shops.js'
import type { Outcome } from './judge.js'
import type { RunSettings } from './run.js'
import { SESSION_BYTES } from './users.js'

const NAMES = ['eu', 'us'] as const
const KINDS = ['follow', 'middleware', 'store'] as const
const BROWSERS_PER_KIND = 4
const MAX_VISIT_REQUESTS = 12
const APP = new URL('../../travel-app.mjs', import.meta.url).href

type Name = (typeof NAMES)[number]
/** One of {@link KINDS}, or of the shops in `framework-shops.ts`. */
type Kind = string

/** What a page shows: the session as its request has found it. */
interface Page {
  readonly user?: string
  readonly csrf?: string
  readonly state?: string
  readonly cart?: readonly string[]
}

const logIn = ({ cart }: Page, user: string): Page => ({ user, ...(cart && { cart }) })

/** The requests, each with its effect on the session of a central store. */
const REQUESTS: { readonly [route: string]: (page: Page, value: string) => Page } = {
  'GET /page': (page) => page,
  'GET /form': (page, csrf) => ({ ...page, csrf }),
  'GET /oauth': (page, state) => ({ ...page, state }),
  'POST /cart': (page, item) => ({ ...page, cart: [...(page.cart ?? []), item] }),
  'GET /callback': logIn,
  'POST /login': logIn,
  'POST /logout': () => ({}),
}

/** A browser's cookies, and the user whom they must show once the links are in sync. */
interface Visit {
  readonly kind: Kind
  readonly cookies: Map<string, string>
  readonly user: string | undefined
  readonly steps: string
}

export class Travel {
  readonly #settings: RunSettings
  readonly #log: (text: string) => void
  readonly #random: () => number
  readonly #regions = new Map<Name, Region>()
  readonly #servers = new Map<`${Name} ${Kind}`, Server>()
  readonly #visits: Visit[] = []
  readonly #tally = { requests: 0, failed: 0, wrong: 0 }
  readonly #kinds: Kind[] = [...KINDS]
  #wan!: Wan
  #valueCount = 0

  constructor(settings: RunSettings, log: (text: string) => void) {
    this.#settings = settings
    this.#log = log
    this.#random = randomFrom(settings.seed)
  }

  /** @param directory an empty one, for the stores */
  async play(directory: string): Promise<Outcome> {
    try {
      await this.#open(directory)
      return await this.#travel()
    } finally {
      for (const server of this.#servers.values()) server.close().closeAllConnections()
      await Promise.all([...this.#regions.values()].map((region) => region.close()))
      await this.#wan?.wires.close()
    }
  }

  async #open(directory: string): Promise<void> {
    const { createApp } = (await import(APP)) as { createApp(kind: Kind, sessions: Region): RequestListener }
    const shops = await frameworkShops(directory)
    this.#kinds.push(...Object.keys(shops))
    const secret = randomBytes(32).toString('base64url')
    this.#wan = await Wan.open((name) => this.#regions.get(name as Name)?.address)
    for (const region of NAMES) {
      const peer = region === 'eu' ? 'us' : 'eu'
      const peers = { [peer]: this.#wan.wires.url(region, peer) }
      const sessions = await openRegion({
        region,
        location: join(directory, region),
        listen: { port: 0 },
        peers,
        secret,
      })
      this.#regions.set(region, sessions)
      for (const kind of this.#kinds) {
        const server = createServer(shops[kind]?.(sessions) ?? createApp(kind, sessions)).listen(0, '127.0.0.1')
        this.#servers.set(`${region} ${kind}`, server)
        await once(server, 'listening')
      }
    }
    if (!(await this.#awaitSync())) throw new Error('the regions of the travellers do not link')
  }

  #awaitSync(): Promise<boolean> {
    const links = () =>
      [...this.#regions.values()].flatMap(({ replicas }) =>
        [...replicas.values()].flatMap((replica) => Object.values(replica.status().links)),
      )
    const isInSync = () => links().every(({ state, unacked }) => state === 'live' && unacked === 0)
    return holdsWithin(this.#settings.maxWaitMs, isInSync, 50)
  }

  async #travel(): Promise<Outcome> {
    const { mbit, faultMs, sessions, maxWaitMs } = this.#settings
    const wan = this.#wan
    wan.limit(mbit)
    const end = performance.now() + faultMs
    const browsers = this.#kinds.flatMap((kind) =>
      Array.from({ length: BROWSERS_PER_KIND }, () => this.#browse(kind, end)),
    )
    const reset = () => wan.wires.cut(waysBetween('eu', 'us'))()
    await pause(faultMs / 4)
    reset()
    await pause(faultMs / 4)
    // Each direction gets a backlog.
    const token = () => randomBytes(SESSION_BYTES / 2).toString('hex')
    for (const region of this.#regions.values())
      await Promise.all(Array.from({ length: sessions / 2 }, () => region.create({ token: token() })))
    await pause(faultMs / 4)
    reset()
    await Promise.all(browsers)
    const endedAt = performance.now()
    const inSyncMs = (await this.#awaitSync()) ? performance.now() - endedAt : undefined
    const bytes = { wireBytes: wan.bytes(), changedBytes: sessions * SESSION_BYTES }
    wan.limit(UNLIMITED)
    await this.#audit()
    return { name: 'travel', regions: 2, mbit, maxWaitMs, inSyncMs, ...bytes, logoutsMs: [], ...this.#tally }
  }

  /** Makes one visit after the other, each with a new browser. */
  async #browse(kind: Kind, end: number): Promise<void> {
    while (performance.now() < end) {
      const cookies = new Map<string, string>()
      const steps: string[] = []
      let model: Page | undefined = {}
      for (let left = 1 + this.#random() * MAX_VISIT_REQUESTS; model && left >= 1; left--) {
        const region = oneOf(NAMES, this.#random)
        const before: Page = model
        const routes = Object.keys(REQUESTS).filter((route) => !before.user || REQUESTS[route] !== logIn)
        const [route, value] = [oneOf(routes, this.#random), `v${++this.#valueCount}`]
        // A thief keeps the cookies from before a logout.
        const stolen = route === 'POST /logout' ? new Map(cookies) : undefined
        steps.push(`${route} in ${region}`)
        const page = await this.#request(region, kind, `${route}/${value}`, cookies)
        if (page && kind === 'follow' && !isDeepStrictEqual(page, before))
          this.#reportWrong(`${kind}: ${JSON.stringify(page)} instead of ${JSON.stringify(before)} after ${steps}`)
        if (page && stolen) this.#visits.push({ kind, cookies: stolen, user: undefined, steps: `${steps}` })
        model = page && REQUESTS[route]!(before, value)
        await pause(this.#random() < 0.5 ? 0 : this.#random() * 100)
      }
      if (model) this.#visits.push({ kind, cookies, user: model.user, steps: `${steps}` })
    }
  }

  /** Returns the page, or undefined if the request has failed. */
  async #request(region: Name, kind: Kind, request: string, cookies: Map<string, string>): Promise<Page | undefined> {
    const [method, path] = request.split(' ') as [string, string]
    const { port } = this.#servers.get(`${region} ${kind}`)!.address() as AddressInfo
    const cookie = [...cookies].map((pair) => pair.join('=')).join('; ')
    const headers = { cookie, 'sec-fetch-site': 'same-origin' }
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { method, headers })
    const text = await response.text()
    this.#tally.requests++
    for (const header of response.headers.getSetCookie()) {
      const [, name = '', value = ''] = /^([^=]+)=([^;]*)/.exec(header) ?? []
      if (/max-age=0|expires=\w+, 01 Jan 1970/i.test(header)) cookies.delete(name)
      else cookies.set(name, value)
    }
    if (response.ok) return JSON.parse(text) as Page
    this.#tally.failed++
    return undefined
  }

  async #audit(): Promise<void> {
    const check = async ({ kind, cookies, user, steps }: Visit, region: Name) => {
      const page = await this.#request(region, kind, 'GET /page/last', new Map(cookies))
      if (page?.user !== user)
        this.#reportWrong(`${kind}: ${region} shows the user ${page?.user} instead of ${user} after ${steps}`)
    }
    await inParallel(2 * BROWSERS_PER_KIND, this.#visits.toReversed(), async (visit) => {
      for (const region of NAMES) await check(visit, region)
    })
  }

  #reportWrong(text: string): void {
    this.#tally.wrong++
    this.#log(`WRONG: ${text}`)
  }
}
