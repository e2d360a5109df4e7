/**
 * The HTTP client for the admin API. The command line uses it, and so does a server that queries other regions for its
 * console. It validates each response against its declared shape, and adds advice to connection errors.
 */
import { parseError, SojournError } from '@sojourn/core/internal'
import { MAX_BODY_BYTES, parseJson, readBody, readLines, sendHttpRequest, type TlsOptions } from '@sojourn/net'
import {
  ADMIN_ROUTES,
  type AdminAnswer,
  type AdminCall,
  type AdminLine,
  type AdminLines,
  type AdminRequest,
  adminError,
  adminTarget,
  checkJson,
  type JsonShape,
} from '@sojourn/wire'

/** Long enough for the digest of a large store. */
const TIMEOUT_MS = 60_000
/** Short, so that one unavailable region does not delay the status of the others. */
const STATUS_TIMEOUT_MS = 3_000

/** The names of the flags or settings that error messages tell the user to check. */
export interface SettingNames {
  readonly address: string
  /** The setting for the trusted CA certificates. */
  readonly authorities: string
  /** Advice to add if the connection is refused. */
  readonly noServerAdvice?: string | undefined
  /** Undefined if the token is not from a setting. */
  readonly token?: { readonly variable: string; readonly flag: string }
}

/** A client for one region's admin listener. */
export class AdminClient {
  readonly url: URL
  readonly #token: string | undefined
  readonly #credentials: TlsOptions
  readonly #names: SettingNames

  constructor(url: URL, token: string | undefined, credentials: TlsOptions, names: SettingNames) {
    this.url = url
    this.#token = token
    this.#credentials = credentials
    this.#names = names
  }

  /** The listener's name in messages. */
  get name(): string {
    return this.url.origin
  }

  /** Does nothing here. Subclasses that hold resources between calls override it. */
  async close(): Promise<void> {}

  /** Returns a client for another address, with the same token and certificates. */
  withUrl(url: string): AdminClient {
    return new AdminClient(new URL(url), this.#token, this.#credentials, { ...this.#names, noServerAdvice: undefined })
  }

  /**
   * Makes a call and returns its JSON response.
   * @example const { region, ready } = await client.ask('status', {})
   * @throws UNAVAILABLE, or the error that the region returned
   */
  async ask<N extends AdminCall>(name: N, request: AdminRequest<N>): Promise<AdminAnswer<N>> {
    const { path, answer: shape } = ADMIN_ROUTES[name]
    const answer = parseJson(await readBody(await this.askRaw(name, request), MAX_BODY_BYTES), 'the answer')
    return this.#validate(path, shape as JsonShape<unknown>, answer) as AdminAnswer<N>
  }

  /**
   * Makes a call and yields the JSON lines of its response as they arrive.
   * @example for await (const { handle } of client.askLines('sessions', { subject })) console.log(handle)
   * @throws UNAVAILABLE, or the error that the region returned, possibly after some lines
   */
  async *askLines<N extends AdminLines>(
    name: N,
    request: AdminRequest<N>,
    maxBytes?: number,
  ): AsyncGenerator<AdminLine<N>> {
    const { path, answer: shape } = ADMIN_ROUTES[name]
    for await (const text of readLines(await this.askRaw(name, request), maxBytes)) {
      const line = parseJson(text, 'a line of the answer')
      if (adminError.fault(line) === undefined) throw this.#parseErrorBody(text)
      yield this.#validate(path, shape.line, line) as AdminLine<N>
    }
  }

  #validate(path: string, shape: JsonShape<unknown>, answer: unknown): unknown {
    const fault = shape.fault(answer)
    if (fault === undefined) return answer
    const where = [path, ...fault.path].join(' ')
    throw new SojournError('UNAVAILABLE', `${this.name} answers ${where} with something other than ${fault.allowed}`)
  }

  /** Makes a call and returns its unread body. @throws UNAVAILABLE, or the error that the region returned */
  async askRaw<N extends AdminCall>(name: N, request: AdminRequest<N>): Promise<AsyncIterable<Buffer>> {
    const { url } = this
    const { method } = ADMIN_ROUTES[name]
    const answer = await sendHttpRequest(url, {
      method,
      path: adminTarget(name, request),
      headers: this.#token === undefined ? {} : { authorization: `Bearer ${this.#token}` },
      body: method === 'POST' ? JSON.stringify(request) : undefined,
      timeoutMs: name === 'status' || name === 'activity' ? STATUS_TIMEOUT_MS : TIMEOUT_MS,
      tls: this.#credentials,
    }).catch((cause: NodeJS.ErrnoException) => {
      const message = `${url.origin} cannot be reached (${cause.code ?? cause.message})`
      throw new SojournError('UNAVAILABLE', `${message}${adviceFor(cause.code ?? '', url, this.#names)}`, { cause })
    })
    if (answer.statusCode === 200) return answer
    throw this.#parseErrorBody(await readBody(answer, MAX_BODY_BYTES))
  }

  /** Rebuilds the error from the body of an error response. */
  #parseErrorBody(text: string): SojournError {
    const unavailable = (why: string) => new SojournError('UNAVAILABLE', `${this.name} ${why}`)
    try {
      const { error } = checkJson(adminError, JSON.parse(text), 'FRAME_INVALID', 'the answer')
      const { code, message, ...details } = error
      if (code === 'TOKEN_REFUSED') return new SojournError(code, `${this.name} ${this.#describeTokenError()}`)
      const unknownCall = `does not know this call: it is older, or ${this.#names.address} has a path`
      return parseError(message, details) ?? unavailable(code === 'NOT_FOUND' ? unknownCall : `answers: ${message}`)
    } catch {
      return unavailable('is not a Sojourn admin listener')
    }
  }

  #describeTokenError(): string {
    const { token } = this.#names
    if (this.#token === undefined)
      return `needs a token${token ? `. Set ${token.variable}, or give ${token.flag}` : ''}`
    return `does not know the token${token ? ` from ${token.variable} or ${token.flag}` : ''}`
  }
}

/** Returns advice for a connection or TLS error, given its Node.js code, or an empty string. */
const adviceFor = (code: string, { protocol }: URL, names: SettingNames): string => {
  if (code === 'CERT_HAS_EXPIRED')
    return ". Its certificate, or that of its authority, has expired: renew it, or check this machine's clock"
  if (code === 'CERT_NOT_YET_VALID') return ". Its certificate is not valid yet: check this machine's clock"
  if (/^(UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|CERT_)/.test(code))
    return `. Its certificate is not trusted here: give ${names.authorities}`
  if (code === 'ECONNREFUSED' && names.noServerAdvice) return `. ${names.noServerAdvice}`
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return `. Its certificate has another name: use that one in ${names.address}`
  if (protocol === 'https:' && /^(EPROTO|ERR_SSL_)/.test(code)) return '. Is it http:// rather than https://?'
  if (protocol === 'http:' && /^(ECONNRESET|HPE_)/.test(code)) return '. Is it https:// rather than http://?'
  return ''
}
