/**
 * Opens a server's client listener, but only once the replica is ready: a client that connected earlier would miss
 * sessions that have not been replicated yet. On shutdown it lets the clients finish their requests (draining).
 */
import type { Clock } from '@sojourn/core/internal'
import { Task } from '@sojourn/core/internal'
import type { ClientListener, TokenBook } from '@sojourn/region/clients'
import type { ServerSettings } from './config/schema.js'
import type { Part } from './part.js'

const READINESS_POLL_MS = 20

/** The share of the shutdown time that is reserved for sending the last commits and closing the store. */
const STORE_CLOSING_SHARE = 0.3

/** Returns how long clients may take to finish their requests during a shutdown. */
export const drainMsOf = ({ shutdownTimeout }: ServerSettings): number =>
  Math.round(shutdownTimeout * (1 - STORE_CLOSING_SHARE))

/** Returns the tokens that a listener accepts. With `dangerouslyAllowAnyone`, unknown callers get write access. */
export const acceptedTokens = (listener: { readonly dangerouslyAllowAnyone: boolean }, tokens: TokenBook): TokenBook =>
  listener.dangerouslyAllowAnyone
    ? { check: (presented) => tokens.check(presented) ?? { name: 'anyone', scope: 'write' } }
    : tokens

export interface ClientGateOptions {
  readonly clock: Clock
  readonly mayOpen: () => boolean
  /** Starts listening. Resolves to undefined if the server has no client listener. */
  readonly listen: () => Promise<ClientListener | undefined>
  readonly onOpened: () => void
  /** The Redis and Memcached listeners, which stop together with the client listener. */
  readonly others?: Pick<Part, 'stop'>
  /** Called if listening fails. */
  readonly onError: (error: unknown) => void
  /** How long clients may take to finish their requests during a shutdown. */
  readonly drainMs: number
}

export class ClientGate implements Part {
  readonly name = 'clients'
  readonly #options: ClientGateOptions
  #listener: ClientListener | undefined
  hasOpened = false
  readonly #task: Task

  constructor(options: ClientGateOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  /** Undefined before clients can connect. */
  get listener(): ClientListener | undefined {
    return this.#listener
  }

  start(): void {
    const { mayOpen, onError } = this.#options
    if (mayOpen()) this.#task.track(this.#open()).catch(onError)
    else this.#task.after(READINESS_POLL_MS, () => this.start())
  }

  async #open(): Promise<void> {
    this.#listener = await this.#options.listen()
    this.hasOpened = true
    if (!this.#task.isClosed) this.#options.onOpened()
  }

  async stop(): Promise<void> {
    await this.#task.close()
    await Promise.all([this.#listener?.close({ drainMs: this.#options.drainMs }), this.#options.others?.stop()])
  }
}
