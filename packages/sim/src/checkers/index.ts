/**
 * The list of all checkers. A checker is a function that tests the history of a simulated run against rules of the
 * specification, and yields each violation.
 */
import type { Checker } from '../world/history.js'
import { checkAccounts } from './accounts.js'
import { checkAcknowledgedWrites } from './acknowledged-writes.js'
import { checkAdminCalls } from './admin-calls.js'
import { checkAnswers } from './answers.js'
import { checkArrays } from './arrays.js'
import { checkAvailability } from './availability.js'
import { checkBoundedness } from './boundedness.js'
import { checkCallOrder } from './call-order.js'
import { checkClients } from './clients.js'
import { checkConvergence } from './convergence.js'
import { checkExpiry } from './expiry.js'
import { checkLaterWrites } from './later-writes.js'
import { checkLiveness } from './liveness.js'
import { checkMajorityReads } from './majority-reads.js'
import { checkMerges } from './merges.js'
import { checkMoves } from './moves.js'
import { checkNearCache } from './near-cache.js'
import { checkNothingLeft } from './nothing-left.js'
import { checkObjects } from './objects.js'
import { checkProcesses, checkUpdates } from './processes.js'
import { checkRegionOptions } from './region-options.js'
import { checkResurrection } from './resurrection.js'
import { checkRetries } from './retries.js'
import { checkSessionGuarantees } from './session-guarantees.js'
import { checkStarts } from './starts.js'
import { checkUniqueness } from './uniqueness.js'

/** The checkers share no code with the product, so that a bug cannot hide in both. */
export const CHECKERS: readonly Checker[] = [
  checkAdminCalls,
  checkConvergence,
  checkAcknowledgedWrites,
  checkResurrection,
  checkExpiry,
  checkMajorityReads,
  checkAvailability,
  checkLiveness,
  checkStarts,
  checkMerges,
  checkObjects,
  checkArrays,
  checkLaterWrites,
  checkSessionGuarantees,
  checkUniqueness,
  checkProcesses,
  checkUpdates,
  checkMoves,
  checkAccounts,
  checkCallOrder,
  checkRegionOptions,
  checkBoundedness,
  checkRetries,
  checkAnswers,
  checkNearCache,
  checkClients,
  checkNothingLeft,
]
