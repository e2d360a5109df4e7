/**
 * Checks linearizability ([LIN-1] [LIN-2] [LIN-3]) with Porcupine, which searches for an order of each session's calls
 * that fits their times and the model in test/nemesis/porcupine/model.go. A write with an unknown outcome has no end, so
 * it may take effect at any later time.
 *
 * A run fails if there is no such order, if the search takes too long, or if no two processes have used a session at the
 * same time. The first failed histories are saved in the temporary directory, each with a timeline in `history.html`.
 */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { scriptOf } from '../service.js'
import type { History } from './contenders.js'

/** So many failed histories of a run are saved. */
const MAX_KEPT = 3

/** The number of calls that showed a session, and began during such a call of another process. */
const overlapsIn = (history: History): number => {
  const answered = history.flatMap((call) => ('shown' in call ? [call] : []))
  return answered.filter(({ process, calledAt }) =>
    answered.some((other) => other.process !== process && other.calledAt <= calledAt && calledAt < other.returnedAt),
  ).length
}

export class Porcupine {
  /** The verdicts on histories that are not linearizable, or that the checker could not decide in time. */
  readonly broken: string[] = []
  /** Undefined if the checker is missing. */
  readonly #program: string | undefined
  readonly #skipped: string
  readonly #counts = { sessions: 0, calls: 0, overlapping: 0, open: 0, repeated: 0 }

  private constructor(program: string | undefined, skipped = '') {
    this.#program = program
    this.#skipped = skipped
  }

  /** Builds the checker if necessary. Without Go, the result checks nothing, and its summary says so. */
  static find(): Promise<Porcupine> {
    return promisify(execFile)(scriptOf('porcupine'), ['check']).then(
      ({ stdout }) => new Porcupine(stdout.trim()),
      ({ stderr, message }) => new Porcupine(undefined, (stderr || message).trim()),
    )
  }

  get isSkipped(): boolean {
    return this.#program === undefined
  }

  /** At the end of a run: `broken`, or a complaint if the histories were too poor to show anything. */
  get findings(): readonly string[] {
    const isEmpty = !this.isSkipped && this.broken.length + this.#counts.overlapping === 0
    return isEmpty ? ['no two processes have used a session at the same time'] : this.broken
  }

  get summary(): string {
    if (this.isSkipped) return `SKIPPED: the check of linearizability, because ${this.#skipped}`
    const { sessions, calls, overlapping, open, repeated } = this.#counts
    return (
      `Porcupine checked ${calls} calls on ${sessions} sessions: ${overlapping} beside a call of another process, ` +
      `${open} with an unknown outcome, ${repeated} repeated`
    )
  }

  /** @param timeoutMs for each history @throws if the checker fails */
  async judge(histories: readonly History[], timeoutMs = 60_000): Promise<void> {
    if (this.#program === undefined) return
    const flags = [`-timeout=${timeoutMs}ms`, `-keep=${MAX_KEPT - this.broken.length}`]
    const checking = promisify(execFile)(this.#program, flags, { maxBuffer: Number.POSITIVE_INFINITY })
    // If the checker ends early, its exit code says why.
    checking.child.stdin!.on('error', () => {}).end(histories.map((history) => JSON.stringify(history)).join('\n'))
    const verdicts = (await checking).stdout.split('\n').slice(0, -1)
    if (verdicts.length !== histories.length)
      throw new Error(`the checker gave ${verdicts.length} verdicts on ${histories.length} histories`)
    this.broken.push(...verdicts.filter((verdict) => verdict !== 'ok'))
    for (const history of histories) {
      this.#counts.sessions++
      this.#counts.calls += history.length
      this.#counts.overlapping += overlapsIn(history)
      this.#counts.open += history.filter((call) => 'isOpen' in call).length
      this.#counts.repeated += history.filter((call) => 'isRepeated' in call).length
    }
  }
}
