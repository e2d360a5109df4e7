/**
 * The TCP or TLS listener for one protocol, Redis or Memcached. It accepts connections, limits their number and total
 * memory, and counts commands and errors for the metrics.
 */
import type { Server, Socket } from 'node:net'
import { defaultsOf, isSojournError, SojournError, type Timer } from '@sojourn/core/internal'
import { ConnectionBudget, listenOn, TlsFiles } from '@sojourn/net'
import { ProtocolConnection, type ProtocolHost } from './connection.js'
import { PROTOCOL_LIMITS, type ProtocolLimits } from './options.js'
import { Rounds } from './rounds.js'

/** How often stalled connections are closed, and expired reads of keys forgotten. */
const SWEEP_INTERVAL_MS = 1_000

export interface ListenerOptions extends Pick<ProtocolHost, 'keyspace' | 'tokens' | 'dialogue'> {
  /** The listener's name in the settings, for error messages. */
  readonly name: string
  readonly limits?: ProtocolLimits
  readonly tls?: TlsFiles
  /** Called after each command. */
  readonly ran?: ProtocolHost['ran']
  /** Called for each rejected command or connection, and for internal errors. */
  readonly failed?: (error: unknown) => void
}

/**
 * Serves one protocol on one port. If `tokens` accepts the empty token, clients need not authenticate.
 * @example
 * const listener = new ProtocolListener({ name: 'redis', dialogue: RedisDialogue, keyspace, tokens })
 * await listener.listen({ host: '127.0.0.1', port: 6379 })
 */
export class ProtocolListener {
  readonly #name: string
  readonly #host: ProtocolHost
  readonly #server: Server
  /** Limits the connections that have not authenticated yet. */
  readonly #handshakeBudget: ConnectionBudget
  /** All open sockets, including those still in the TLS handshake. */
  readonly #sockets = new Set<Socket>()
  readonly #connections = new Set<ProtocolConnection>()
  readonly #commandCounts = new Map<string, number>()
  readonly #errorCounts = new Map<string, number>()
  #address: { readonly host: string; readonly port: number } | undefined
  #acceptedCount = 0
  #authenticatedCount = 0
  #heldBytes = 0
  #timer: Timer | undefined

  constructor({ name, limits = defaultsOf(PROTOCOL_LIMITS), tls, ran, failed, ...shared }: ListenerOptions) {
    const { clock } = shared.keyspace
    const startedAt = clock.monotonic()
    const increment = (counts: Map<string, number>, label: string) => counts.set(label, (counts.get(label) ?? 0) + 1)
    this.#name = name
    this.#host = {
      ...shared,
      limits,
      rounds: new Rounds(clock),
      server: () => ({
        connections: this.#authenticatedCount,
        accepted: this.#acceptedCount,
        commands: [...this.#commandCounts.values()].reduce((sum, value) => sum + value, 0),
        uptimeSeconds: Math.floor((clock.monotonic() - startedAt) / 1_000),
      }),
      admit: (socket) => this.#admit(socket),
      heldBytes: () => this.#heldBytes,
      addHeldBytes: (bytes) => this.#addHeldBytes(bytes),
      ran: (command, ms, error) => {
        increment(this.#commandCounts, command)
        ran?.(command, ms, error)
      },
      failed: (error) => {
        increment(this.#errorCounts, isSojournError(error) ? error.code : 'BUG')
        failed?.(error)
      },
    }
    const tlsFiles = tls ?? new TlsFiles(`${name}.tls`, { requireClientCertificate: false })
    this.#server = tlsFiles.createStreamServer(limits.maxSilenceMs)
    this.#handshakeBudget = new ConnectionBudget({
      max: limits.maxHandshakes,
      maxPerAddress: limits.maxHandshakesPerAddress,
    })
    this.#handshakeBudget.watch(this.#server)
    this.#server.on('connection', (socket) => {
      this.#sockets.add(socket.once('close', () => this.#sockets.delete(socket)))
      // During a TLS handshake, the reason cannot be sent to the client, so it is only logged.
      this.#handshakeBudget.refuseWith(socket, (error = this.#handshakeLimitError()) => {
        this.#host.failed(error)
        socket.destroy()
      })
    })
    this.#server.on(tlsFiles.credentials.cert ? 'secureConnection' : 'connection', (socket) => this.#accept(socket))
  }

  get address() {
    return this.#address
  }

  /** @throws INVALID_OPTION */
  async listen({ host, port }: { readonly host: string; readonly port: number }): Promise<void> {
    this.#address = await listenOn(this.#server, { name: this.#name, option: `${this.#name}.port`, host, port })
    this.#server.on('error', this.#host.failed)
    this.#sweep()
  }

  /** Statistics of the connections that have not sent a token yet. */
  get unauthenticated() {
    return this.#handshakeBudget.status
  }

  status() {
    return {
      connections: this.#authenticatedCount,
      heldBytes: this.#heldBytes,
      commands: Object.fromEntries(this.#commandCounts),
      errors: Object.fromEntries(this.#errorCounts),
    }
  }

  /** Closes the connections whose token is no longer valid. */
  recheck(): void {
    for (const connection of this.#connections) connection.recheckToken()
  }

  /** Stops listening, and gives the commands that have already arrived up to `drainMs` to finish. */
  async close(drainMs = 0): Promise<void> {
    this.#timer?.cancel()
    const closed = new Promise((resolve) => this.#server.close(resolve))
    for (const connection of this.#connections) connection.drain()
    const deadline = this.#host.keyspace.clock.after(drainMs, () => {
      for (const socket of this.#sockets) socket.destroy()
    })
    await closed
    deadline.cancel()
  }

  #accept(socket: Socket): void {
    const connection = new ProtocolConnection(++this.#acceptedCount, socket, this.#host)
    this.#connections.add(connection)
    this.#handshakeBudget.refuseWith(socket, (error = this.#handshakeLimitError()) => connection.abort(error))
    // Resets are normal when a client process exits, and `close` follows anyway.
    socket.on('error', () => {}).once('close', () => this.#connections.delete(connection))
    try {
      if (this.#host.tokens.check('')) connection.authenticate('')
    } catch (error) {
      connection.abort(error)
    }
  }

  /** @param describe says what has reached the limit */
  #limitError(name: keyof ProtocolLimits, describe: (limit: number) => string): SojournError {
    const limit = this.#host.limits[name]
    return new SojournError('OVERLOADED', `${describe(limit)} (${this.#name}.limits.${name})`, { limit })
  }

  #handshakeLimitError(): SojournError {
    const isFull = this.#handshakeBudget.status.connections >= this.#host.limits.maxHandshakes
    const [name, from] = isFull
      ? (['maxHandshakes', ''] as const)
      : (['maxHandshakesPerAddress', ' from this address'] as const)
    return this.#limitError(name, (limit) => `${limit} newer connections${from} have sent no token yet`)
  }

  #admit(socket: Socket): void {
    if (this.#authenticatedCount >= this.#host.limits.maxConnections)
      throw this.#limitError('maxConnections', (limit) => `${limit} clients are connected`)
    this.#authenticatedCount++
    socket.once('close', () => this.#authenticatedCount--)
    this.#handshakeBudget.authenticated(socket)
  }

  /** Updates the total memory of all connections. Beyond the limit, closes the connection that holds the most. */
  #addHeldBytes(bytes: number): void {
    this.#heldBytes += bytes
    if (bytes < 0 || this.#heldBytes <= this.#host.limits.maxBytesInAll || this.#connections.size === 0) return
    const largest = [...this.#connections].reduce((max, other) => (other.heldBytes > max.heldBytes ? other : max))
    this.#connections.delete(largest)
    largest.abort(this.#limitError('maxBytesInAll', (limit) => `clients hold more than ${limit} bytes`))
  }

  #sweep(): void {
    const { clock, reads } = this.#host.keyspace
    const now = clock.monotonic()
    for (const connection of this.#connections) connection.closeIfOverdue(now)
    reads.sweep()
    this.#timer = clock.after(Math.min(SWEEP_INTERVAL_MS, this.#host.limits.maxSilenceMs), () => this.#sweep())
  }
}
