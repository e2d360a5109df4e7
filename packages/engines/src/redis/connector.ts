/** Opens the socket of an ioredis client. The driver's own connector cannot share DNS lookups between connections. */
import type { Socket } from 'node:net'
import type { ConnectionOptions } from 'node:tls'
import { dialStream } from '@sojourn/net'
import type { RedisOptions } from 'ioredis'
import type { DatabaseHost } from '../shared/address.js'

type ConnectorOptions = DatabaseHost & { readonly tls?: ConnectionOptions }

class StreamConnector {
  /** The driver reports this error if the socket fails before the driver has added its listeners. */
  firstError: Error | undefined
  readonly #options: ConnectorOptions
  #socket: Socket | undefined

  constructor(options: ConnectorOptions) {
    this.#options = options
  }

  async connect(): Promise<Socket> {
    const { host, port, tls } = this.#options
    this.#socket = dialStream({ host, port }, tls).ref()
    return this.#socket.once('error', (error) => {
      this.firstError = error
    })
  }

  disconnect(): void {
    this.#socket?.destroy()
  }
}

/** For the driver's option `Connector`. It lacks `check`, which the driver calls only with `enableReadyCheck`. */
export const Connector = StreamConnector as unknown as NonNullable<RedisOptions['Connector']>
