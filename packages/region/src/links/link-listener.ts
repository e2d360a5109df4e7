/** Listens for links, or takes the port over when the process that has it ends. */

import type {
  Clock,
  Connection,
  ConnectionHandler,
  Listener,
  Transport,
  TransportOptions,
} from '@sojourn/core/internal'
import { Task } from '@sojourn/core/internal'

/** How often a process tries to get the port from another worker of its machine. */
export const RETRY_MS = 200

export interface LinkListenerOptions {
  readonly at: { readonly host: string; readonly port: number }
  readonly transport: Transport
  readonly transportOptions: TransportOptions
  readonly clock: Clock
  readonly accept: (connection: Connection) => ConnectionHandler
  readonly failed: (error: unknown) => void
}

export class LinkListener {
  readonly #options: LinkListenerOptions
  #listener: Listener | undefined
  readonly #task: Task
  /** Set while another process uses the port. */
  #inUse: unknown

  constructor(options: LinkListenerOptions) {
    this.#options = options
    this.#task = new Task(options.clock)
  }

  get address(): Listener['address'] {
    return this.#listener?.address ?? this.#options.at
  }

  get unauthenticated(): Listener['unauthenticated'] {
    return this.#listener?.unauthenticated
  }

  /** @throws INVALID_OPTION if no process could listen on the address */
  open(): Promise<void> {
    return this.#task.track(this.#open())
  }

  async #open(): Promise<void> {
    const { at, transport, transportOptions, accept, failed } = this.#options
    try {
      this.#listener = await transport.listen(at, accept, transportOptions)
      this.#inUse = undefined
    } catch (error) {
      if (!isInUse(error)) throw error
      this.#inUse = error
      this.#task.after(RETRY_MS, () => this.open().catch(failed))
    }
  }

  /** The error while another process uses the port. */
  get inUse(): unknown {
    return this.#inUse
  }

  has(port: number): boolean {
    return this.#listener?.address.port === port
  }

  async close(): Promise<void> {
    await this.#task.close()
    await this.#listener?.close()
  }
}

const isInUse = (error: unknown): boolean =>
  ((error as Error | undefined)?.cause as NodeJS.ErrnoException | undefined)?.code === 'EADDRINUSE'
