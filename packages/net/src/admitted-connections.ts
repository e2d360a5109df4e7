/**
 * Limits the authenticated keep-alive connections of an HTTP listener. A connection counts against `ConnectionBudget`
 * until it presents a valid token, and against `AdmittedConnections` from then on.
 */
import type { Socket } from 'node:net'
import { SojournError } from '@sojourn/core/internal'
import type { ConnectionBudget } from './connection-budget.js'

/**
 * A bounded set of connections. When it is full, a new connection replaces the least recently used idle one.
 * @example
 * const admitted = new AdmittedConnections(budget, 256, 'admin.limits.maxConnections', isIdle)
 * if (isKnown(request)) admitted.add(request.socket)
 */
export class AdmittedConnections {
  readonly #budget: ConnectionBudget
  readonly #maxConnections: number
  readonly #optionName: string
  readonly #isIdle: (socket: Socket) => boolean
  /** The least recently used comes first. */
  readonly #sockets = new Set<Socket>()

  constructor(budget: ConnectionBudget, max: number, option: string, isIdle: (socket: Socket) => boolean) {
    this.#budget = budget
    this.#maxConnections = max
    this.#optionName = option
    this.#isIdle = isIdle
  }

  /** Admits a connection, or marks it as recently used. @throws OVERLOADED */
  add(socket: Socket): void {
    if (this.#sockets.delete(socket)) {
      this.#sockets.add(socket)
      return
    }
    if (this.#sockets.size >= this.#maxConnections) this.#evictIdle()
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
    this.#budget.authenticated(socket)
  }

  /** Closes the least recently used idle connection. @throws OVERLOADED if none is idle */
  #evictIdle(): void {
    const idle = [...this.#sockets].find(this.#isIdle)
    if (idle === undefined)
      throw new SojournError(
        'OVERLOADED',
        `${this.#maxConnections} connections with a valid token are in use (${this.#optionName}). Close some, or raise the limit`,
        { limit: this.#maxConnections },
      )
    this.#sockets.delete(idle)
    idle.destroy()
  }
}
