/** Opens the client listener once the replica is ready. Earlier, clients would miss existing sessions. */

import type { Clock } from '@sojourn/core/internal'
import { Task } from '@sojourn/core/internal'
import type { ClientListener, TokenBook } from '@sojourn/region/clients'
import type { ServerSettings } from './config/schema.js'
import type { Part } from './part.js'

/** How often the readiness is checked. */
const READY_STEP_MS = 20

/** The share of the shutdown time that is reserved for sending the last commits and closing the store. */
const CLOSING_SHARE = 0.3

/** How long clients may take to leave. */
export const drainMsOf = ({ shutdownTimeout }: ServerSettings): number =>
  Math.round(shutdownTimeout * (1 - CLOSING_SHARE))

/** The tokens that a listener for clients accepts. */
export const tokensFor = (listener: { readonly dangerouslyAllowAnyone: boolean }, tokens: TokenBook): TokenBook =>
  listener.dangerouslyAllowAnyone
    ? { check: (presented) => tokens.check(presented) ?? { name: 'anyone', scope: 'write' } }
    : tokens

export interface ClientGateOptions {
  readonly clock: Clock
  /** Returns true if clients can be accepted. */
  readonly mayOpen: () => boolean
  /** Starts to listen. Resolves to undefined if the server takes no clients. */
  readonly open: () => Promise<ClientListener | undefined>
  readonly opened: () => void
  /** The listeners of other protocols, whose clients leave at the same time. */
  readonly others?: Pick<Part, 'stop'>
  /** Listening failed. */
  readonly failed: (error: unknown) => void
  /** How long clients may take to leave, in milliseconds. */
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
    const { mayOpen, failed } = this.#options
    if (mayOpen()) this.#task.track(this.#open()).catch(failed)
    else this.#task.after(READY_STEP_MS, () => this.start())
  }

  async #open(): Promise<void> {
    this.#listener = await this.#options.open()
    this.hasOpened = true
    if (!this.#task.isClosed) this.#options.opened()
  }

  async stop(): Promise<void> {
    await this.#task.close()
    await Promise.all([this.#listener?.close({ drainMs: this.#options.drainMs }), this.#options.others?.stop()])
  }
}
