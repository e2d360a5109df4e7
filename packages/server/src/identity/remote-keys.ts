/**
 * Fetches and caches the JSON Web Key Set of an OpenID provider. Keys are refreshed when they are old or a token names
 * an unknown key. If the provider is unavailable, the cached keys stay in use for a day.
 */
import { type Clock, deferred, isSojournError, SojournError } from '@sojourn/core/internal'
import type { Jwks } from '@sojourn/identity'
import { parseJson, readBody, sendHttpRequest } from '@sojourn/net'
import { checkedIssuerKeys } from './key-files.js'

const REFRESH_AFTER_MS = 600_000
/** The shortest interval between requests, so that tokens with unknown keys cannot flood the provider. */
const COOLDOWN_MS = 10_000
/** How long cached keys stay in use while the provider is unavailable. */
const MAX_STALE_MS = 86_400_000

export interface RemoteKeysOptions {
  readonly url: URL
  /** The name of the setting that holds the URL, for error messages. */
  readonly option: string
  readonly clock: Clock
  readonly maxBytes: number
  readonly timeoutMs: number
  /** Called after each request, with the error if it failed. */
  readonly onFetched: (error?: SojournError) => void
}

/** Sends one request at a time, and at most one per {@link COOLDOWN_MS}. */
export class RemoteKeys {
  readonly #options: RemoteKeysOptions
  #cached: { readonly jwks: Jwks; readonly text: string; readonly fetchedAt: number } | undefined
  #refreshing: Promise<void> | undefined
  #requestedAt = Number.NEGATIVE_INFINITY

  constructor(options: RemoteKeysOptions) {
    this.#options = options
  }

  /**
   * Returns the keys, and fetches them first if they are due. Set `fresh` if a token names an unknown key.
   * @throws UNAVAILABLE if there are no usable keys
   */
  async get({ fresh }: { readonly fresh: boolean }): Promise<Jwks> {
    const { clock, option } = this.#options
    const now = clock.monotonic()
    const isDue = fresh || this.#cached === undefined || now - this.#cached.fetchedAt >= REFRESH_AFTER_MS
    if (isDue && (this.#refreshing !== undefined || now - this.#requestedAt >= COOLDOWN_MS)) await this.#refresh()
    if (this.#cached !== undefined && clock.monotonic() - this.#cached.fetchedAt < MAX_STALE_MS)
      return this.#cached.jwks
    throw new SojournError('UNAVAILABLE', `the keys of the issuer (${option}) are not available. Try again later`)
  }

  #refresh(): Promise<void> {
    this.#requestedAt = this.#options.clock.monotonic()
    this.#refreshing ??= this.#fetchAndCache().finally(() => {
      this.#refreshing = undefined
    })
    return this.#refreshing
  }

  async #fetchAndCache(): Promise<void> {
    const { clock, option, onFetched } = this.#options
    try {
      const text = await this.#request()
      // Reuse the object of an unchanged key set, because the verifier caches parsed keys by object identity.
      const jwks =
        this.#cached?.text === text
          ? this.#cached.jwks
          : checkedIssuerKeys(parseJson(text, 'the answer of the issuer'), option)
      this.#cached = { jwks, text, fetchedAt: clock.monotonic() }
      onFetched()
    } catch (error) {
      onFetched(
        isSojournError(error) ? error : new SojournError('UNAVAILABLE', `no answer from the issuer (${codeOf(error)})`),
      )
    }
  }

  async #request(): Promise<string> {
    const { url, clock, timeoutMs, maxBytes } = this.#options
    const path = `${url.pathname}${url.search}`
    const origin = new URL(url.origin)
    const pendingResponse = sendHttpRequest(origin, {
      method: 'GET',
      path,
      headers: { accept: 'application/json' },
      timeoutMs,
    })
    // One deadline covers headers and body, so that a provider that sends slowly cannot hold the request open.
    const { promise: timeout, reject } = deferred<never>()
    const timer = clock.after(timeoutMs, () => {
      reject(new SojournError('TIMEOUT', `the issuer did not answer within ${timeoutMs} ms`))
      pendingResponse.then(
        (answer) => answer.destroy(),
        () => {},
      )
    })
    try {
      const answer = await Promise.race([pendingResponse, timeout])
      if (answer.statusCode !== 200) {
        answer.destroy()
        throw new SojournError('UNAVAILABLE', `the issuer answered with the status ${answer.statusCode}`)
      }
      return await Promise.race([readBody(answer, maxBytes), timeout])
    } finally {
      timer.cancel()
      pendingResponse.catch(() => {})
    }
  }
}

/** Returns the system's error code, such as `ECONNREFUSED`, or the message if there is no code. */
const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? (error as Error).message
