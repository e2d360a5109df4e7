/**
 * Limits the unauthenticated connections of a listener. It evicts the least recently active ones instead of refusing
 * new ones, so that idle connections from strangers cannot lock out real peers and clients.
 */
import type { IncomingMessage } from 'node:http'
import { isIPv6, type Server, type Socket } from 'node:net'
import { countOpenFiles, maxOpenFiles, SojournError } from '@sojourn/core/internal'

export interface ConnectionBudgetOptions {
  /** The maximum number of unauthenticated connections. */
  readonly max: number
  /** The maximum number of unauthenticated connections from one address. */
  readonly maxPerAddress: number
}

export interface UnauthenticatedStatus {
  /** The number of unauthenticated connections that are open. */
  readonly connections: number
  /** The number that were evicted in favor of newer ones, since the listener started. */
  readonly evicted: number
}

interface TrackedConnection {
  readonly address: string
  /** The socket to destroy: the TLS socket, if there is one. */
  socket: Socket
  /** Closes the connection with a reason, if its protocol can send one. */
  refuse: Refuse | undefined
}

/** @param error the reason, unless that is one of the listener's own limits */
type Refuse = (error?: SojournError) => void

/** The share of the process's open files that the connections of all listeners may always take. */
const SHARE_OF_FILES = 0.75
/** Beyond that share, they leave this many files unused, for the store's next tables and journal segments. */
const SPARE_FILES = 64
/** A listener may keep this many unauthenticated connections even beyond that share, so that clients can still get in. */
const MIN_UNAUTHENTICATED = 64

/**
 * Returns the address that a connection counts against. `::ffff:10.0.0.1` becomes 10.0.0.1. IPv6 addresses count by
 * their /64 prefix, because one host can use a whole network.
 */
const addressOf = ({ remoteAddress = '' }: Socket): string => {
  const mapped = /^::ffff:([\d.]+)$/i.exec(remoteAddress)?.[1]
  if (mapped !== undefined) return mapped
  if (!isIPv6(remoteAddress)) return remoteAddress
  // Expand `::` to its groups of zeros, and keep the first four of the eight groups.
  const [head = [], tail = []] = remoteAddress.split('::').map((groups) => (groups === '' ? [] : groups.split(':')))
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0')
  return [...head, ...zeros, ...tail].slice(0, 4).join(':')
}

const endpointOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress} ${remotePort}`

/**
 * A new connection is always accepted. If its address then exceeds `maxPerAddress`, that address loses its least
 * recently active connection. If the listener exceeds `max`, the address with the most connections does. Only complete
 * requests count as activity, so trickling bytes does not keep a connection open.
 * @example
 * const budget = new ConnectionBudget({ max: 256, maxPerAddress: 64 })
 * budget.watch(server)
 * server.on('request', (request) => isKnown(request) && budget.authenticated(request.socket))
 */
export class ConnectionBudget {
  /** The budgets of this process's open listeners. */
  static readonly #all = new Set<ConnectionBudget>()
  /** The connections of those listeners, including the authenticated ones. */
  static #openCount = 0
  readonly #options: ConnectionBudgetOptions
  /** Keyed by the plain socket, least recently active first. */
  readonly #connections = new Map<Socket, TrackedConnection>()
  /** The plain socket below each TLS socket. */
  readonly #plainSockets = new WeakMap<Socket, Socket>()
  #evictedCount = 0

  constructor(options: ConnectionBudgetOptions) {
    this.#options = options
  }

  get status(): UnauthenticatedStatus {
    return { connections: this.#connections.size, evicted: this.#evictedCount }
  }

  /** Counts the connections of a server from now on. */
  watch(server: Server): void {
    server.on('listening', () => ConnectionBudget.#all.add(this))
    server.on('close', () => ConnectionBudget.#all.delete(this))
    server.on('connection', (socket: Socket) => this.#track(socket))
    server.on('secureConnection', (socket: Socket) => this.#attachTlsSocket(socket))
    server.on('request', ({ socket }: IncomingMessage) => this.#markActive(socket))
  }

  /** Stops counting a connection. */
  authenticated(socket: Socket): void {
    this.#connections.delete(this.#plainSockets.get(socket) ?? socket)
  }

  /** Sets how a connection is closed if it is evicted. By default, its socket is destroyed. */
  refuseWith(socket: Socket, refuse: Refuse): void {
    const connection = this.#connections.get(this.#plainSockets.get(socket) ?? socket)
    if (connection) connection.refuse = refuse
  }

  #track(socket: Socket): void {
    const address = addressOf(socket)
    this.#connections.set(socket, { address, socket, refuse: undefined })
    ConnectionBudget.#openCount++
    socket.once('close', () => {
      ConnectionBudget.#openCount--
      this.#connections.delete(socket)
    })
    const { max, maxPerAddress } = this.#options
    if (this.#countOf(address) > maxPerAddress) this.#evictOldestOf(address)
    else if (this.#connections.size > max) this.#evictOldestOf(this.#busiestAddress())
    else this.#keepFilesFree()
  }

  /** If the process is short of files, evicts a connection of the listener that has the most unauthenticated ones. */
  #keepFilesFree(): void {
    let fullest: ConnectionBudget = this
    for (const budget of ConnectionBudget.#all)
      if (budget.#connections.size > fullest.#connections.size) fullest = budget
    if (fullest.#connections.size <= MIN_UNAUTHENTICATED) return
    const limit = maxOpenFiles()
    if (ConnectionBudget.#openCount <= limit * SHARE_OF_FILES || countOpenFiles() <= limit - SPARE_FILES) return
    const message = `too many connections for a process that may open ${limit} files (ulimit -n)`
    fullest.#evictOldestOf(fullest.#busiestAddress(), new SojournError('OVERLOADED', message, { limit }))
  }

  #countOf(address: string): number {
    let count = 0
    for (const connection of this.#connections.values()) if (connection.address === address) count++
    return count
  }

  #busiestAddress(): string {
    const counts = new Map<string, number>()
    let busiest = ''
    for (const { address } of this.#connections.values()) {
      const count = (counts.get(address) ?? 0) + 1
      counts.set(address, count)
      if (count > (counts.get(busiest) ?? 0)) busiest = address
    }
    return busiest
  }

  #evictOldestOf(address: string, error?: SojournError): void {
    for (const [plainSocket, connection] of this.#connections) {
      if (connection.address !== address) continue
      this.#connections.delete(plainSocket)
      this.#evictedCount++
      if (connection.refuse) connection.refuse(error)
      else connection.socket.destroy()
      return
    }
  }

  /** Links a TLS socket to its plain socket. Node.js does not expose that, so it is found by the remote endpoint. */
  #attachTlsSocket(tlsSocket: Socket): void {
    const endpoint = endpointOf(tlsSocket)
    for (const [socket, connection] of this.#connections)
      if (connection.socket === socket && endpointOf(socket) === endpoint) {
        connection.socket = tlsSocket
        this.#plainSockets.set(tlsSocket, socket)
        return
      }
  }

  #markActive(socket: Socket): void {
    const plainSocket = this.#plainSockets.get(socket) ?? socket
    const connection = this.#connections.get(plainSocket)
    if (connection === undefined) return
    this.#connections.delete(plainSocket)
    this.#connections.set(plainSocket, connection)
  }
}
