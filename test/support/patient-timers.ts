/**
 * Keeps real timeouts from firing in `npm test`, which loads this file before each test file.
 *
 * A test on real sockets meets dozens of timeouts: of clients, links, quorums and frameworks. On a busy machine, any of
 * them can fire although nothing is wrong. Raising each by its option would miss those that have none, and those of the
 * next test. So every timer of a second or more is made too long to fire before the test's own deadline. A quick test
 * that is about a timeout uses virtual time, or a short timeout and a peer that never answers. A test that waits for a
 * real timer of the product hangs here, and belongs in a file of CI's tier.
 */

/** Shorter timers are left alone: they pace heartbeats and new attempts, for which tests wait. */
const SHORTEST_TIMEOUT_MS = 1_000
/** Longer than `testTimeout` in vitest.config.ts. */
const NEVER_MS = 600_000

const IS_PATIENT = Symbol.for('sojourn.test.patient')

// Many files share a process, and each loads this one again.
if (!(IS_PATIENT in setTimeout))
  globalThis.setTimeout = new Proxy(Object.assign(setTimeout, { [IS_PATIENT]: true }), {
    apply: (real, _, [callback, delayMs, ...rest]) =>
      real(callback, delayMs >= SHORTEST_TIMEOUT_MS ? Math.max(delayMs, NEVER_MS) : delayMs, ...rest),
  })
