/**
 * A process's connection to the simulated database. Statements and answers travel over the simulated network in order.
 * When the connection breaks, the caller cannot know if a statement ran, and the next statement reconnects.
 */
import type { Clock } from '@sojourn/core/internal'
import type { Endpoint } from '../machine/network.js'
import type { SimulatedDatabase, SimulatedStatement } from './database.js'
import { tablesOf } from './tables.js'

/** The connection ended before the answer. The statement may have been executed, or may still be executed later. */
export class ConnectionLost extends Error {}

/** A statement that has been sent and not yet answered. */
interface PendingStatement {
  readonly execute: () => void
  readonly onLost: (reason: string) => void
}

/** One connection. Statements and answers keep their order. */
interface ClientConnection {
  /** The number of the server that accepted the connection. It changes with each failover. */
  readonly server: number
  /** The statements that are on their way to the server, in order. */
  readonly inTransit: PendingStatement[]
  /** The answers that are on their way back, in order. */
  readonly answers: (() => void)[]
  readonly unanswered: Set<PendingStatement>
  isBroken: boolean
  /** True once a statement was dropped. All later ones are dropped, too. */
  isCut: boolean
}

/** The longest time until a process notices that its connection was reset, milliseconds. */
const MAX_RESET_DELAY_MS = 30

export class DatabaseClient {
  readonly #database: SimulatedDatabase
  readonly #host: Endpoint
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #split: string | undefined
  #connection: ClientConnection | undefined

  /**
   * @param timeoutMs a statement without an answer after this time breaks the connection
   * @param split selects the tables of a split; undefined for the original ones
   */
  constructor(database: SimulatedDatabase, host: Endpoint, clock: Clock, timeoutMs: number, split?: string) {
    this.#split = split
    this.#database = database
    this.#host = host
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  /**
   * Sends a statement, and connects first if necessary.
   * @param onExecuted called by the server at the time of the execution
   * @throws ConnectionLost
   */
  query<T>(statement: SimulatedStatement<T>, onExecuted?: (value: T) => void): Promise<T> {
    const connection = this.#connect()
    const statementInSplit: SimulatedStatement<T> = (root, now) => statement(tablesOf(root, this.#split), now)
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(this.#timeoutMs, () => this.#breakConnection(connection, 'no answer'))
      const finish = (settle: () => void) => {
        if (!connection.unanswered.delete(pendingStatement)) return
        timer.cancel()
        settle()
      }
      const pendingStatement: PendingStatement = {
        execute: () =>
          this.#database.run(statementInSplit, (value) => {
            onExecuted?.(value)
            // Network messages may overtake each other. To keep the order, each arrival delivers the oldest answer.
            connection.answers.push(() => finish(() => resolve(value)))
            this.#transmit('back', () => {
              const answer = connection.answers.shift()!
              if (!connection.isBroken) this.#host.deliver(answer)
            })
          }),
        onLost: (reason) => this.#host.deliver(() => finish(() => reject(new ConnectionLost(reason)))),
      }
      connection.inTransit.push(pendingStatement)
      connection.unanswered.add(pendingStatement)
      this.#transmit('there', () => this.#arrive(connection, connection.inTransit.shift()!))
    })
  }

  #connect(): ClientConnection {
    if (this.#connection && !this.#connection.isBroken) return this.#connection
    const { serverNumber } = this.#database
    const connection = {
      server: serverNumber,
      inTransit: [],
      answers: [],
      unanswered: new Set<PendingStatement>(),
      isBroken: false,
      isCut: false,
    }
    this.#database.addConnection({
      machine: this.#host.machine,
      reset: () => this.#breakConnection(connection, 'the connection was reset'),
    })
    this.#connection = connection
    return connection
  }

  #transmit(direction: 'there' | 'back', arrive: () => void): void {
    const { network, name } = this.#database
    if (direction === 'there') network.sendDatagram(this.#host.machine, name, arrive)
    else network.sendDatagram(name, this.#host.machine, arrive)
  }

  #arrive(connection: ClientConnection, pendingStatement: PendingStatement): void {
    // Frames that were sent before the connection broke may arrive long afterwards.
    connection.isCut ||= connection.isBroken && this.#database.random.chance(0.5)
    if (connection.isCut) return
    if (this.#database.isDown || connection.server !== this.#database.serverNumber) {
      connection.isCut = true
      this.#transmit('back', () => this.#breakConnection(connection, 'the server is gone'))
    } else pendingStatement.execute()
  }

  #breakConnection(connection: ClientConnection, reason: string): void {
    if (connection.isBroken) return
    connection.isBroken = true
    const { time, random } = this.#database
    time.schedule(random.between(0, MAX_RESET_DELAY_MS), () => {
      for (const pendingStatement of [...connection.unanswered]) pendingStatement.onLost(reason)
    })
  }
}
