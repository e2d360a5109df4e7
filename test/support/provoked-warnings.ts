/** Tells the warnings that quick tests provoke on purpose from those that may show a fault. */
import { basename } from 'node:path'

/** Sojourn's advice to an app, such as on a lost edit or an unsafe option. Hundreds of tests create such situations. */
const ADVICE = /^SOJOURN_(?!FAULT$)/

/** A fault of a region, or a warning of Node.js, is expected only in the file that causes it. */
const CODES_BY_FILE: { readonly [file: string]: readonly string[] } = {
  // connect-flash calls `util.isArray`. Apps promisify the session's methods, which also return a promise.
  'express-session-members.test.ts': ['DEP0044', 'DEP0174'],
  // Signs with a CryptoKey that is not extractable.
  'token-keys.test.ts': ['DEP0204'],
  // These make a storage or a process fail.
  'lease-lost-while-opening.test.ts': ['SOJOURN_FAULT'],
  'pending-reads.test.ts': ['SOJOURN_FAULT'],
  'takeover.test.ts': ['SOJOURN_FAULT'],
}

export const isProvoked = (code: string, testPath: string): boolean =>
  ADVICE.test(code) || (CODES_BY_FILE[basename(testPath)] ?? []).includes(code)
