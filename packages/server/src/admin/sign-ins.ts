/**
 * Keeps the console's sign-ins in memory. The browser's cookie holds only a random id, and the admin token that it
 * stands for stays in this process.
 *
 * So the console has no authority of its own: scopes and revocation work as on the command line. An encrypted cookie
 * would keep the token in the browser, and survive a sign-out. Sign-ins in the session store would fail when the store
 * does, which is when operators need the console.
 */
import { hash } from 'node:crypto'
import type { IncomingHttpHeaders } from 'node:http'
import { type Clock, systemRandom } from '@sojourn/core/internal'
import type { ServerSettings } from '../config/schema.js'

const ID_BYTES = 32

interface SignIn {
  /** Checked again on each request, and presented to the other regions. */
  readonly token: string
  /** The expiry, on the monotonic clock. */
  readonly expiresAt: number
}

type SignInSettings = ServerSettings['console'] & {
  /** True if browsers reach the console only at http://127.0.0.1, where Safari refuses a `Secure` cookie. */
  readonly isLocal?: boolean
}

/** Sign-ins are stored under a hash, so that the timing of a lookup reveals nothing about an id. */
const hashId = (id: string): string => hash('sha256', id)

export class SignIns {
  readonly #settings: SignInSettings
  readonly #clock: Clock
  /** In order of creation, which is also the order of expiry. */
  readonly #signIns = new Map<string, SignIn>()

  constructor(settings: SignInSettings, clock: Clock) {
    this.#settings = settings
    this.#clock = clock
  }

  /** Signs a browser in, replacing its previous sign-in. @returns the `Set-Cookie` header */
  signIn(headers: IncomingHttpHeaders, token: string): string {
    const { signInLifetime, maxSignInsPerToken } = this.#settings
    this.signOut(headers)
    const sameTokenSignIns = [...this.#signIns].filter(([, signIn]) => hashId(signIn.token) === hashId(token))
    if (sameTokenSignIns.length >= maxSignInsPerToken) this.#signIns.delete(sameTokenSignIns[0]![0])
    const id = Buffer.from(systemRandom.bytes(ID_BYTES)).toString('base64url')
    this.#signIns.set(hashId(id), { token, expiresAt: this.#clock.monotonic() + signInLifetime })
    return this.#formatSetCookie(headers, id, signInLifetime)
  }

  /** Signs a browser out. @returns the `Set-Cookie` header that removes the cookie */
  signOut(headers: IncomingHttpHeaders): string {
    this.#signIns.delete(this.#hashedIdOf(headers))
    return this.#formatSetCookie(headers, '', 0)
  }

  /** Returns the token with which a browser signed in, unless the sign-in has expired. */
  tokenOf(headers: IncomingHttpHeaders): string | undefined {
    for (const [key, { expiresAt }] of this.#signIns) {
      if (expiresAt > this.#clock.monotonic()) break
      this.#signIns.delete(key)
    }
    return this.#signIns.get(this.#hashedIdOf(headers))?.token
  }

  /** Includes the port, because browsers share cookies between ports, and regions may be forwarded to localhost. */
  #cookieName({ host = '' }: IncomingHttpHeaders): string {
    const prefix = this.#settings.isLocal ? '' : '__Host-'
    return `${prefix}sojourn-console${/:\d{1,5}$/.exec(host)?.[0].replace(':', '-') ?? ''}`
  }

  #formatSetCookie(headers: IncomingHttpHeaders, id: string, lifetimeMs: number): string {
    const attributes = `Path=/; ${this.#settings.isLocal ? '' : 'Secure; '}HttpOnly; SameSite=Strict`
    return `${this.#cookieName(headers)}=${id}; Max-Age=${Math.ceil(lifetimeMs / 1_000)}; ${attributes}`
  }

  #hashedIdOf(headers: IncomingHttpHeaders): string {
    return hashId(new RegExp(`(?:^|; ?)${this.#cookieName(headers)}=([^;]*)`).exec(headers.cookie ?? '')?.[1] ?? '')
  }
}
