/** The browsers that are signed in to the console. A cookie holds a random id; the token stays in this process. */
import { hash } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import type { Clock, Random } from '@sojourn/core/internal'
import type { ServerSettings } from '../config/schema.js'

const ID_BYTES = 32

interface SignIn {
  /** Checked again on each request, and presented to the other regions. */
  readonly token: string
  /** The name of the token. */
  readonly name: string
  /** On the monotonic clock. */
  readonly until: number
}

/** Browsers share cookies between the ports of a host, such as several regions that are forwarded to localhost. */
const cookieName = ({ host = '' }: IncomingHttpHeaders): string =>
  `__Host-sojourn-console${/:\d{1,5}$/.exec(host)?.[0].replace(':', '-') ?? ''}`

const setCookie = (headers: IncomingHttpHeaders, id: string, lifetimeMs: number): string =>
  `${cookieName(headers)}=${id}; Max-Age=${Math.ceil(lifetimeMs / 1_000)}; Path=/; Secure; HttpOnly; SameSite=Strict`

/** Sign-ins are found by a hash, so that the time of a lookup says nothing about an id. */
const keyOf = (id: string): string => hash('sha256', id)

const keyIn = (headers: IncomingHttpHeaders): string =>
  keyOf(new RegExp(`(?:^|; ?)${cookieName(headers)}=([^;]*)`).exec(headers.cookie ?? '')?.[1] ?? '')

export class SignIns {
  readonly #settings: ServerSettings['console']
  readonly #clock: Clock
  readonly #random: Random
  /** Oldest first. */
  readonly #open = new Map<string, SignIn>()

  constructor(settings: ServerSettings['console'], clock: Clock, random: Random) {
    this.#settings = settings
    this.#clock = clock
    this.#random = random
  }

  /** Replaces the browser's previous sign-in. @returns the `Set-Cookie` header */
  open(headers: IncomingHttpHeaders, token: string, name: string): string {
    const { signInLifetime, maxSignInsPerToken } = this.#settings
    this.close(headers)
    const same = [...this.#open].filter(([, each]) => each.name === name)
    if (same.length >= maxSignInsPerToken) this.#open.delete(same[0]![0])
    const id = Buffer.from(this.#random.bytes(ID_BYTES)).toString('base64url')
    this.#open.set(keyOf(id), { token, name, until: this.#clock.monotonic() + signInLifetime })
    return setCookie(headers, id, signInLifetime)
  }

  /** @returns the `Set-Cookie` header that removes the cookie */
  close(headers: IncomingHttpHeaders): string {
    this.#open.delete(keyIn(headers))
    return setCookie(headers, '', 0)
  }

  /** The token with which a browser has signed in, if it is still signed in. */
  tokenOf(headers: IncomingHttpHeaders): string | undefined {
    for (const [key, { until }] of this.#open) {
      if (until > this.#clock.monotonic()) break
      this.#open.delete(key)
    }
    return this.#open.get(keyIn(headers))?.token
  }
}
