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

const SWEEP_MS = 1_000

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
  readonly #budget: ConnectionBudget
  /** All open sockets, including those still in the TLS handshake. */
  readonly #sockets = new Set<Socket>()
  readonly #connections = new Set<ProtocolConnection>()
  readonly #commands = new Map<string, number>()
  readonly #errors = new Map<string, number>()
  #address: { readonly host: string; readonly port: number } | undefined
  #accepted = 0
  #admitted = 0
  #heldBytes = 0
  #timer: Timer | undefined

  constructor({ name, limits = defaultsOf(PROTOCOL_LIMITS), tls, ran, failed, ...shared }: ListenerOptions) {
    const { clock } = shared.keyspace
    const startedAt = clock.monotonic()
    const count = (counts: Map<string, number>, label: string) => counts.set(label, (counts.get(label) ?? 0) + 1)
    this.#name = name
    this.#host = {
      ...shared,
      limits,
      rounds: new Rounds(clock),
      server: () => ({
        connections: this.#admitted,
        accepted: this.#accepted,
        commands: [...this.#commands.values()].reduce((sum, each) => sum + each, 0),
        uptimeSeconds: Math.floor((clock.monotonic() - startedAt) / 1_000),
      }),
      admit: (socket) => this.#admit(socket),
      hold: (bytes) => this.#hold(bytes),
      ran: (command, ms, error) => {
        count(this.#commands, command)
        ran?.(command, ms, error)
      },
      failed: (error) => {
        count(this.#errors, isSojournError(error) ? error.code : 'BUG')
        failed?.(error)
      },
    }
    const files = tls ?? new TlsFiles(`${name}.tls`, { requireClientCertificate: false })
    this.#server = files.createStreamServer(limits.maxSilenceMs)
    this.#budget = new ConnectionBudget({ max: limits.maxHandshakes, maxPerAddress: limits.maxHandshakesPerAddress })
    this.#budget.watch(this.#server)
    this.#server.on('connection', (socket) => {
      this.#sockets.add(socket.once('close', () => this.#sockets.delete(socket)))
      // During a TLS handshake, the reason cannot be sent to the client, so it is only logged.
      this.#budget.refuseWith(socket, () => {
        this.#host.failed(this.#tooManyHandshakes())
        socket.destroy()
      })
    })
    this.#server.on(files.credentials.cert ? 'secureConnection' : 'connection', (socket) => this.#accept(socket))
  }

  /** The bound address. Undefined before `listen`. */
  get address() {
    return this.#address
  }

  /** @throws INVALID_OPTION */
  async listen({ host, port }: { readonly host: string; readonly port: number }): Promise<void> {
    this.#address = await listenOn(this.#server, { name: this.#name, option: `${this.#name}.port`, host, port })
    this.#server.on('error', this.#host.failed)
    this.#sweep()
  }

  get unauthenticated() {
    return this.#budget.status
  }

  status() {
    return {
      connections: this.#admitted,
      heldBytes: this.#heldBytes,
      commands: Object.fromEntries(this.#commands),
      errors: Object.fromEntries(this.#errors),
    }
  }

  /** Closes the connections whose token is no longer valid. */
  recheck(): void {
    for (const connection of this.#connections) connection.recheck()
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
    const connection = new ProtocolConnection(++this.#accepted, socket, this.#host)
    this.#connections.add(connection)
    this.#budget.refuseWith(socket, () => connection.abort(this.#tooManyHandshakes()))
    // Resets are normal when a client process exits, and `close` follows anyway.
    socket.on('error', () => {}).once('close', () => this.#connections.delete(connection))
    try {
      if (this.#host.tokens.check('')) connection.authenticate('')
    } catch (error) {
      connection.abort(error)
    }
  }

  #tooManyHandshakes(): SojournError {
    const { maxHandshakes, maxHandshakesPerAddress } = this.#host.limits
    const isFull = this.#budget.status.connections >= maxHandshakes
    const [limit, name, from] = isFull
      ? [maxHandshakes, 'maxHandshakes', '']
      : [maxHandshakesPerAddress, 'maxHandshakesPerAddress', ' from this address']
    return new SojournError(
      'OVERLOADED',
      `${limit} newer connections${from} have sent no token yet (${this.#name}.limits.${name})`,
      { limit },
    )
  }

  #admit(socket: Socket): void {
    const limit = this.#host.limits.maxConnections
    if (this.#admitted >= limit)
      throw new SojournError('OVERLOADED', `${limit} clients are connected (${this.#name}.limits.maxConnections)`, {
        limit,
      })
    this.#admitted++
    socket.once('close', () => this.#admitted--)
    this.#budget.authenticated(socket)
  }

  /** Updates the total memory of all connections. Beyond the limit, closes the connection that holds the most. */
  #hold(bytes: number): void {
    const limit = this.#host.limits.maxBytesInAll
    this.#heldBytes += bytes
    if (bytes < 0 || this.#heldBytes <= limit || this.#connections.size === 0) return
    const largest = [...this.#connections].reduce((most, each) => (each.heldBytes > most.heldBytes ? each : most))
    this.#connections.delete(largest)
    largest.abort(
      new SojournError('OVERLOADED', `clients hold more than ${limit} bytes (${this.#name}.limits.maxBytesInAll)`, {
        limit,
      }),
    )
  }

  #sweep(): void {
    const { clock, reads } = this.#host.keyspace
    const now = clock.monotonic()
    for (const connection of this.#connections) connection.checkSilence(now)
    reads.sweep()
    this.#timer = clock.after(Math.min(SWEEP_MS, this.#host.limits.maxSilenceMs), () => this.#sweep())
  }
}
