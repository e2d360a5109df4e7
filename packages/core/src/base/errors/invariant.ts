/**
 * Checks a condition at the place where it must hold. Checkers that judge a run from outside can miss a bug,
 * because another mechanism, such as anti-entropy, repairs its damage before they look.
 *
 * Tests and the simulator *watch* the invariants, and fail at a violation. Without a watcher, the first violation of
 * each invariant is reported as a fault. It never throws, because the invariant itself may be wrong. All regions run
 * the same code on the same writes, so stopping at a violation, as etcd does, could stop them all. An invariant relates
 * two parts, and never checks input, which gets an error instead.
 */
import { SojournError } from './errors.js'
import { printWarning } from './warning.js'

export interface InvariantWatcher {
  readonly onViolation: (error: SojournError) => void
  /** True to run the checks that are too costly for production, too. */
  readonly isThorough: boolean
}

/** A test process can load this module twice, as source and as built file. Both must find the same watchers. */
const WATCHERS = Symbol.for('sojourn.invariantWatchers')
const shared = globalThis as { [WATCHERS]?: readonly InvariantWatcher[] }

/** The statements that this process has reported. There is one for each call of `invariant` in the source. */
const reported = new Set<string>()

const printFault = (error: SojournError): void => printWarning('SOJOURN_FAULT', error.message)

/**
 * Reports a violation if `holds` is false, and returns in any case.
 * @param statement says what must hold. It is a constant, so it costs nothing, and contains no id or secret
 * @param report emits a fault of the store or replica. Default: prints a warning
 * @example invariant(sent <= committed, 'a link sends only commits that are in the journal', reportFault)
 */
export const invariant = (
  holds: boolean,
  statement: string,
  report: (error: SojournError) => void = printFault,
): void => {
  if (!holds) reportViolation(statement, report)
}

const reportViolation = (statement: string, report: (error: SojournError) => void): void => {
  const watchers = shared[WATCHERS] ?? []
  if (watchers.length === 0 && reported.has(statement)) return
  const error = new SojournError('INVARIANT_BROKEN', `expected that ${statement}. Please report this bug of Sojourn`)
  for (const { onViolation } of watchers) onViolation(error)
  if (watchers.length > 0) return
  reported.add(statement)
  // The caller is in the middle of a step, which a listener must neither enter again nor end with an error.
  Promise.resolve(error)
    .then(report)
    .catch(() => printFault(error))
}

/** True if costly invariants should be checked, such as that a fast path has the result of the general one. */
export const checksCostlyInvariants = (): boolean => shared[WATCHERS]?.some(({ isThorough }) => isThorough) ?? false

/** Passes every violation in this thread to a watcher, instead of reporting it. Returns a function that ends this. */
export const watchInvariants = (watcher: InvariantWatcher): (() => void) => {
  shared[WATCHERS] = [...(shared[WATCHERS] ?? []), watcher]
  return () => {
    shared[WATCHERS] = shared[WATCHERS]!.filter((other) => other !== watcher)
  }
}
