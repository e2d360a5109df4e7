/**
 * The driver of the production app's users. It makes their requests, and has each user's ledger judge the answers.
 * A scenario only decides who does what, and when.
 */

import { randomBytes } from 'node:crypto'
import type { RegionName } from '../wires.js'
import type { Instance, Request } from './instance.js'
import { type Edit, Ledger, type Login, type Shown } from './ledger.js'

/** The number of a user's requests that the report of a violation shows. */
const MAX_HISTORY = 30
const FOR_EVER = Number.POSITIVE_INFINITY
export const NO_INSTANCE = 'no instance'

/** As large as those of an identity provider: with a cart, a session has about 4.5 kB. */
const newTokens = () => ({
  access: randomBytes(2_100).toString('base64url'),
  id: randomBytes(1_100).toString('base64url'),
})

/** Returns an instance of a region; undefined if none gets requests. */
export type Balancer = (region: RegionName) => Pick<Instance, 'send'> | undefined

export interface EndedRequest extends Request {
  readonly region: RegionName
  readonly sentAt: number
  readonly endedAt: number
  /** The HTTP status, or the reason why there was no response. */
  readonly status: number | string
}

export interface Observer {
  ended(request: EndedRequest): void
  violated(text: string): void
}

/** A user who has logged in. */
export interface Account {
  readonly name: string
  cookie: string
  readonly ledger: Ledger
  /** The latest requests and their answers. */
  readonly history: string[]
  /** True while the user's requests have the option `follow`. */
  follows?: boolean
}

interface LoginOptions extends Partial<Pick<Login, 'cart' | 'idleMs' | 'lifetimeMs'>> {
  /** The session that holds the cart before the login. */
  readonly guestCookie?: string | undefined
  readonly hasTokens?: boolean
}

/** Each request resolves with undefined if it has failed, and then its outcome is unknown. */
export class Shop {
  readonly pick: Balancer
  readonly observer: Observer

  constructor(pick: Balancer, observer: Observer) {
    this.pick = pick
    this.observer = observer
  }

  /** Makes a request that no ledger judges. */
  async send(region: RegionName, request: Request): Promise<(Shown & { cookie: string | undefined }) | undefined> {
    const sentAt = performance.now()
    const reasonOf = ({ code }: NodeJS.ErrnoException) => (code === 'ABORT_ERR' ? 'timeout' : String(code))
    const response = (await this.pick(region)?.send(request).catch(reasonOf)) ?? NO_INSTANCE
    const status = typeof response === 'string' ? response : response.status
    this.observer.ended({ ...request, region, sentAt, endedAt: performance.now(), status })
    if (typeof response === 'string' || status !== 200) return undefined
    return { ...(JSON.parse(response.text) as Shown), cookie: response.cookie }
  }

  async logIn(user: string, region: RegionName, options: LoginOptions = {}): Promise<Account | undefined> {
    const { guestCookie, cart = [], idleMs = FOR_EVER, lifetimeMs = FOR_EVER, hasTokens = true } = options
    const ledger = new Ledger({ user, region, cart, at: Date.now(), idleMs, lifetimeMs })
    const body = { user, ...(hasTokens && { tokens: newTokens() }) }
    const shown = await this.send(region, { method: 'POST', path: '/login', cookie: guestCookie, body })
    const hasNewId = shown?.cookie?.split(';')[0] !== guestCookie?.split(';')[0]
    if (shown?.cookie && hasNewId && shown.user === user && String(shown.cart) === String(cart))
      return { name: user, cookie: shown.cookie, ledger, history: [] }
    if (shown)
      this.observer.violated(`[WEB-3] the login of ${user} in ${region} has no new cookie, or the cart ${shown.cart}`)
    return undefined
  }

  /** Reads the cart, or edits it. */
  async request(account: Account, region: RegionName, edit: Edit = {}): Promise<Shown | undefined> {
    const { ledger, history, follows, cookie } = account
    const item = edit.add ?? edit.remove
    const method = edit.add ? 'POST' : edit.remove ? 'DELETE' : 'GET'
    const path = `${item ? `/cart/${item}` : '/'}${follows ? '?follow' : ''}`
    const judge = ledger.begin(region, Date.now(), edit)
    const shown = await this.send(region, { method, path, cookie })
    const result = shown ? `${shown.user} [${shown.cart}]` : 'unknown'
    if (history.push(`${new Date().toISOString()} ${region} ${method} ${path}: ${result}`) > MAX_HISTORY)
      history.shift()
    if (shown === undefined) return undefined
    const broken = judge(shown, Date.now())
    if (follows) {
      account.cookie = shown.cookie ?? cookie
      if (!ledger.isCurrentIn(region)) broken.push('the response lacks a write from the other region')
    }
    if (broken.length > 0) this.report(account, `${broken.join('; ')} in ${region}`)
    return shown
  }

  async logOut({ ledger, cookie }: Account, region: RegionName): Promise<Shown | undefined> {
    const acknowledge = ledger.beginLogout(region)
    const shown = await this.send(region, { method: 'POST', path: '/logout', cookie })
    if (shown) acknowledge()
    return shown
  }

  /** Reports a violation, with the user's latest requests. */
  report({ name, history }: Account, text: string): void {
    this.observer.violated([`${text}, for ${name}`, ...history.splice(0)].join('\n    '))
  }
}
