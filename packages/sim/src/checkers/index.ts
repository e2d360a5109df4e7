/**
 * The list of all checkers. A checker is a function that tests the history of a simulated run against rules of SPEC.md,
 * and yields each violation.
 */
import type { Checker } from '../world/history.js'
import { accounts } from './accounts.js'
import { acknowledgedWrites } from './acknowledged-writes.js'
import { adminCalls } from './admin-calls.js'
import { answers } from './answers.js'
import { arrays } from './arrays.js'
import { availability } from './availability.js'
import { boundedness } from './boundedness.js'
import { callOrder } from './call-order.js'
import { clientsServed } from './clients.js'
import { convergence } from './convergence.js'
import { expiry } from './expiry.js'
import { formats } from './formats.js'
import { laterWrites } from './later-writes.js'
import { majorityReads } from './majority-reads.js'
import { merges } from './merges.js'
import { moves } from './moves.js'
import { nearCache } from './near-cache.js'
import { nothingLeft } from './nothing-left.js'
import { objects } from './objects.js'
import { processes } from './processes.js'
import { regionOptions } from './region-options.js'
import { resurrection } from './resurrection.js'
import { retries } from './retries.js'
import { sessionGuarantees } from './session-guarantees.js'
import { starts } from './starts.js'
import { uniqueness } from './uniqueness.js'

/** The checkers share no code with the product, so that a bug cannot hide in both. */
export const CHECKERS: readonly Checker[] = [
  adminCalls,
  convergence,
  acknowledgedWrites,
  resurrection,
  expiry,
  majorityReads,
  availability,
  starts,
  merges,
  objects,
  arrays,
  laterWrites,
  formats,
  sessionGuarantees,
  uniqueness,
  processes,
  moves,
  accounts,
  callOrder,
  regionOptions,
  boundedness,
  retries,
  answers,
  nearCache,
  clientsServed,
  nothingLeft,
]
