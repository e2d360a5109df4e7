import { isDeepStrictEqual } from 'node:util'
import type { FinalState, Observation, Violation } from '@sojourn/sim'

/** The tolerance for clocks and listings, milliseconds. */
const SLACK_MS = 2_000

export class Archive {
  /** The state of each session at the end of its round, by name, or by key for sessions without a known name. */
  readonly #living = new Map<string, Observation>()
  /** The names of sessions that had ended or expired by then. */
  readonly #gone = new Set<string>()
  /** The names of all sessions, by key. */
  readonly #names = new Map<string, string>()

  get size(): number {
    return this.#living.size + this.#gone.size
  }

  /** The name of a key from an earlier round. */
  nameOf(key: string): string | undefined {
    return this.#names.get(key)
  }

  /**
   * @param names the names of the round, by key
   * @param state the state that all regions hold, including unknown keys
   */
  add(round: number, names: ReadonlyMap<string, string>, state: ReadonlyMap<string, Observation>): void {
    for (const [key, name] of names) {
      const full = `${name} of round ${round}`
      this.#names.set(key, full)
      const seen = state.get(key)
      if (seen) this.#living.set(full, seen)
      else this.#gone.add(full)
    }
    for (const [key, seen] of state) {
      if (this.#names.has(key)) continue
      const full = `${key.slice(0, 8)} of round ${round}`
      this.#names.set(key, full)
      this.#living.set(full, seen)
    }
  }

  /** Checks that a region still has its earlier sessions, given all that it lists, by the names of this archive. */
  *check(region: string, wall: number, listed: ReadonlyMap<string, Observation>): Iterable<Violation> {
    for (const name of listed.keys())
      if (this.#gone.has(name)) yield { rule: 'END-1', what: `${name} was over, and shows in ${region} again` }
    for (const [name, was] of this.#living) {
      const is = listed.get(name)
      const isOver = was.expiresAt <= wall - SLACK_MS
      if (isOver && is) yield { rule: 'EXP-1', what: `${name} shows in ${region} past its deadline` }
      if (was.expiresAt <= wall + SLACK_MS) continue
      if (is === undefined)
        yield { rule: 'KEEP-1', what: `${name} is missing in ${region}, ${was.expiresAt - wall} ms early` }
      else if (!isDeepStrictEqual(is, was))
        yield {
          rule: 'KEEP-1',
          what: `${name} has changed in ${region}: it was ${JSON.stringify(was)}, and is ${JSON.stringify(is)}`,
        }
    }
  }

  /** Moves expired sessions to those that must not return. */
  expire(wall: number): void {
    for (const [name, { expiresAt }] of this.#living)
      if (expiresAt <= wall - SLACK_MS) {
        this.#living.delete(name)
        this.#gone.add(name)
      }
  }
}

/** The sessions on which all regions agree, by key. Differences are ignored here. */
export const common = (
  states: readonly (FinalState & { readonly byKey: ReadonlyMap<string, Observation> })[],
): Map<string, Observation> =>
  new Map(
    [...(states[0]?.byKey ?? [])].filter(([key, seen]) =>
      states.every(({ byKey }) => isDeepStrictEqual(byKey.get(key), seen)),
    ),
  )
