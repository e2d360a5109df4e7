/** Session timeouts according to NIST SP 800-63B-4, by authenticator assurance level. */
import type { Duration } from '../base/options/options.js'

/** The timeouts of a profile, for `session` of `openRegion`, `create` and `elevate`. */
export interface Profile {
  /** The inactivity timeout. Sessions can live longer by `session.touchGranularity`, unless that is set to 0. */
  readonly idleTimeout: Duration
  /** The overall timeout, which is exact. A new login restarts it. */
  readonly maxLifetime: Duration
}

/**
 * The longest timeouts that SP 800-63B-4 allows or recommends for assurance levels 1 to 3 (sections 2.1.3, 2.2.3 and
 * 2.3.3). Level 1 has no inactivity timeout, so it equals the overall one.
 * @example
 * const sessions = await openRegion({ region: 'eu', location: './data/eu', session: PROFILES.aal2 })
 * await sessions.elevate(id, { subject: 'ada', ...PROFILES.aal3 })
 */
export const PROFILES = {
  aal1: { idleTimeout: '30d', maxLifetime: '30d' },
  aal2: { idleTimeout: '1h', maxLifetime: '24h' },
  aal3: { idleTimeout: '15m', maxLifetime: '12h' },
} as const satisfies { readonly [name: string]: Profile }
