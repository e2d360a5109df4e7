/**
 * Keeps real timeouts from firing in `npm test`, which loads this file before each test file.
 *
 * A test on real sockets meets dozens of timeouts: of clients, links, quorums and frameworks. On a busy machine, any of
 * them can fire although nothing is wrong. Raising each by its option would miss those that have none, and those of the
 * next test. So every timer of a second or more is made too long to fire before the test's own deadline. A quick test
 * that is about a timeout uses virtual time, or a short timeout and a peer that never answers. A test that waits for a
 * real timer of the product hangs here, and belongs in a file of CI's tier. One that sets such a timer itself is told
 * so. Running a failed test again is no alternative, because that hides races.
 */
import timers from 'node:timers'

/** Shorter timers are left alone: they pace heartbeats and new attempts, for which tests wait. */
const SHORTEST_TIMEOUT_MS = 1_000
/** Longer than `testTimeout` in vitest.config.ts. */
const NEVER_MS = 600_000

const IS_PATIENT = Symbol.for('sojourn.test.patient')

/** Returns the lines of the stack that has called `callee`, the nearest first. */
const callersOf = (callee: (...args: never[]) => unknown): string[] => {
  const trace = { stack: '' }
  Error.captureStackTrace(trace, callee)
  return trace.stack.split('\n').slice(1)
}

const setPatientTimeout = (
  real: typeof setTimeout,
  _: unknown,
  [callback, delayMs, ...rest]: Parameters<typeof setTimeout>,
) => {
  if (!(delayMs! >= SHORTEST_TIMEOUT_MS)) return real(callback, delayMs, ...rest)
  const callers = callersOf(setPatientTimeout)
  // The sleep of the sweep for expired sessions is no timeout. If it outlasted its time, no session would expire again.
  if (callers.some((line) => /\/reaper\.[jt]s:/.test(line))) return real(callback, delayMs, ...rest)
  if (callers[0]?.includes('.test.ts'))
    throw new Error(
      `a quick test cannot wait for ${delayMs} ms. Wait for an event, use virtual time (test/README.md), or name the file NAME.ci.test.ts`,
    )
  return real(callback, Math.max(delayMs!, NEVER_MS), ...rest)
}

// Many files share a process, and each loads this one again.
if (!(IS_PATIENT in setTimeout))
  globalThis.setTimeout = new Proxy(Object.assign(setTimeout, { [IS_PATIENT]: true }), { apply: setPatientTimeout })
// The product takes its timers from this module.
timers.setTimeout = globalThis.setTimeout
