/**
 * Counts the *evidence* of a run: the confirmed writes and logouts that no fault was allowed to lose. Servers that
 * refuse every call break no rule, so a run passes only with a minimum of both.
 */

import { mustRemain, type OperationKind } from '@sojourn/sim'
import type { Round } from './judge.js'

/** Enough for each of three servers to show a bug that affects one write in 50, or one logout in 20. */
export const MIN_WRITES = 500
export const MIN_LOGOUTS = 100
/** The number of rounds after which a run whose time is over stops waiting for evidence. */
export const MAX_ROUNDS_FOR_EVIDENCE = 12

const EDITS: ReadonlySet<OperationKind> = new Set(['set', 'save', 'add', 'drop', 'increment'])

export class Evidence {
  #writes = 0
  #logouts = 0

  add(round: Pick<Round, 'operations' | 'losses'>): void {
    const confirmed = round.operations.filter((op) => op.outcome === 'ok' && mustRemain(round, op))
    this.#writes += confirmed.filter(({ kind }) => EDITS.has(kind)).length
    this.#logouts += confirmed.filter(({ kind, wasAlive }) => kind === 'end' && wasAlive).length
  }

  get isEnough(): boolean {
    return this.#writes >= MIN_WRITES && this.#logouts >= MIN_LOGOUTS
  }

  toString(): string {
    return `${this.#writes} confirmed writes and ${this.#logouts} logouts`
  }
}
