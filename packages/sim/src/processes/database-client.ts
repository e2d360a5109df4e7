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
  readonly lost: (reason: string) => void
}

/** One connection. Statements and answers keep their order. */
interface Session {
  readonly server: number
  readonly inTransit: PendingStatement[]
  readonly answers: (() => void)[]
  readonly unanswered: Set<PendingStatement>
  isBroken: boolean
  /** True once a statement was dropped. All later ones are dropped, too. */
  isCut: boolean
}

/** The longest time until a process notices that its connection was reset, milliseconds. */
const RESET_MS = 30

export class DatabaseClient {
  readonly #database: SimulatedDatabase
  readonly #host: Endpoint
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #split: string | undefined
  #session: Session | undefined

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
   * @param executed called by the server at the time of the execution
   * @throws ConnectionLost
   */
  query<T>(statement: SimulatedStatement<T>, executed?: (value: T) => void): Promise<T> {
    const session = this.#open()
    const inTables: SimulatedStatement<T> = (root, now) => statement(tablesOf(root, this.#split), now)
    return new Promise((resolve, reject) => {
      const timer = this.#clock.after(this.#timeoutMs, () => this.#break(session, 'no answer'))
      const done = (run: () => void) => {
        if (!session.unanswered.delete(pending)) return
        timer.cancel()
        run()
      }
      const pending: PendingStatement = {
        execute: () =>
          this.#database.run(inTables, (value) => {
            executed?.(value)
            session.answers.push(() => done(() => resolve(value)))
            this.#travel('back', () => {
              const answer = session.answers.shift()!
              if (!session.isBroken) this.#host.deliver(answer)
            })
          }),
        lost: (reason) => this.#host.deliver(() => done(() => reject(new ConnectionLost(reason)))),
      }
      session.inTransit.push(pending)
      session.unanswered.add(pending)
      this.#travel('there', () => this.#arrive(session, session.inTransit.shift()!))
    })
  }

  #open(): Session {
    if (this.#session && !this.#session.isBroken) return this.#session
    const { server } = this.#database
    const session = {
      server,
      inTransit: [],
      answers: [],
      unanswered: new Set<PendingStatement>(),
      isBroken: false,
      isCut: false,
    }
    this.#database.connected({
      machine: this.#host.machine,
      reset: () => this.#break(session, 'the connection was reset'),
    })
    this.#session = session
    return session
  }

  #travel(way: 'there' | 'back', arrive: () => void): void {
    const { network, name } = this.#database
    if (way === 'there') network.carry(this.#host.machine, name, arrive)
    else network.carry(name, this.#host.machine, arrive)
  }

  #arrive(session: Session, pending: PendingStatement): void {
    // Frames that were sent before the connection broke may arrive long afterwards.
    session.isCut ||= session.isBroken && this.#database.random.chance(0.5)
    if (session.isCut) return
    if (this.#database.isDown || session.server !== this.#database.server) {
      session.isCut = true
      this.#travel('back', () => this.#break(session, 'the server is gone'))
    } else pending.execute()
  }

  #break(session: Session, reason: string): void {
    if (session.isBroken) return
    session.isBroken = true
    const { time, random } = this.#database
    time.schedule(random.between(0, RESET_MS), () => {
      for (const pending of [...session.unanswered]) pending.lost(reason)
    })
  }
}
