/** Runs the identity listener if `identity.port` is set, and connects it to its keys, the sessions and the metrics. */
import type { Clock, SessionApi, SojournError } from '@sojourn/core/internal'
import type { TokenSessions } from '@sojourn/identity'
import type { CreateServer } from '@sojourn/net'
import type { TokenBook } from '@sojourn/region/clients'
import type { ServerSettings } from '../config/schema.js'
import type { HttpListener } from '../http-listener.js'
import type { LogThrottle } from '../log-throttle.js'
import type { Metrics } from '../metrics.js'
import type { Part } from '../part.js'
import { Endpoints } from './endpoints.js'
import { IdentityKeys } from './keys.js'
import { listenForIdentity } from './listener.js'

export interface IdentityOptions {
  readonly settings: ServerSettings['identity']
  readonly clock: Clock
  readonly tokens: TokenBook
  readonly createServer: CreateServer
  /** Returns the region. Like `sessions`, it is only called once the store is open. */
  readonly replica: () => TokenSessions
  readonly sessions: () => SessionApi
  /** Returns true once the replica has caught up with its peers. */
  readonly isCaughtUp: () => boolean
  readonly metrics: Pick<Metrics, 'countIdentityRequest' | 'countReload'>
  readonly throttle: LogThrottle
  readonly onError: (error: unknown) => void
}

export class IdentityPart implements Part {
  readonly name = 'identity'
  readonly #options: IdentityOptions
  readonly #keys: IdentityKeys
  #listener: HttpListener | undefined
  #isReady = false

  /** @throws INVALID_OPTION if the configured keys are invalid */
  constructor(options: IdentityOptions) {
    const { settings, clock, replica } = options
    this.#options = options
    const onFetched = (option: string, error?: SojournError) => error && this.#onKeysError(option, error)
    this.#keys = new IdentityKeys({ settings, clock, sessions: replica, onFetched })
  }

  /** The key files that the reloader watches. */
  get files(): IdentityKeys['files'] {
    return this.#keys.files
  }

  /** Undefined if the listener is disabled. */
  get listener(): HttpListener | undefined {
    return this.#listener
  }

  async start(): Promise<void> {
    const { settings, sessions, tokens: callerTokens, createServer, metrics, onError } = this.#options
    const { host, port, limits, issuer } = settings
    if (port === undefined) return
    const { tokens, logouts } = this.#keys
    this.#listener = await listenForIdentity({
      tokens: callerTokens,
      createServer,
      onError,
      onAnswered: (endpoint, outcome) => metrics.countIdentityRequest(endpoint, outcome),
      host,
      port,
      limits,
      endpoints: new Endpoints({ sessions: sessions(), tokens, logouts, issuer }),
      jwks: tokens && (() => tokens.jwks()),
      acceptsLogouts: logouts !== undefined,
      isReady: () => this.#hasBeenReady(),
    })
  }

  async stop(): Promise<void> {
    await this.#listener?.drain()
  }

  #onKeysError(option: string, error: SojournError): void {
    const { metrics, throttle } = this.#options
    metrics.countReload(option, error)
    throttle.write({
      name: option,
      level: 'warn',
      body: { file: option, why: error.message },
      message: 'keys of the issuer are not available',
    })
  }

  /** Once true, it stays true, even if peers go offline later. */
  #hasBeenReady(): boolean {
    this.#isReady ||= this.#options.isCaughtUp()
    return this.#isReady
  }
}
