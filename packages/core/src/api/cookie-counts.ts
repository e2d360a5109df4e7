/** Counts of the cookies that this process has read. The middleware raises them, and a region's metrics report them. */

/** Cookies whose signature is valid, but not by the first key. They show when a rotation of the secret is complete. */
export const oldKeyCookies = { count: 0 }

/** Cookies that opened no session, by reason. Their users continue as visitors, so no error shows them. */
export const rejectedCookies = {
  /** The value is not that of a session cookie. */
  malformed: 0,
  /** None of the app's keys has signed it. */
  signature: 0,
  /** Its session has ended, has expired, has a new id, or has not reached this region. */
  no_session: 0,
}
