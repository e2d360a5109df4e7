/** Batches the work of all connections of a listener into rounds, one per tick of the event loop. */
import type { Clock } from '@sojourn/core/internal'

export interface RoundParticipant {
  /** Runs the commands that have arrived. */
  runCommands(): void
  /** Writes their replies. */
  flush(): void
}

/**
 * A socket write evicts much of the CPU's caches. So a round first runs the commands of all connections, and only then
 * writes to their sockets. A connection joins a round at most once, which bounds the round's length.
 */
export class Rounds {
  readonly #clock: Pick<Clock, 'soon'>
  #nextRound: RoundParticipant[] = []

  constructor(clock: Pick<Clock, 'soon'>) {
    this.#clock = clock
  }

  add(connection: RoundParticipant): void {
    if (this.#nextRound.push(connection) === 1) this.#clock.soon(this.#runRound)
  }

  readonly #runRound = (): void => {
    const round = this.#nextRound
    this.#nextRound = []
    for (const connection of round) connection.runCommands()
    for (const connection of round) connection.flush()
  }
}
