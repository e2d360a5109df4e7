/**
 * Counts the cookies in this process whose signature is valid, but not by the first key. `@sojourn/identity` reads
 * cookies, and a region's metrics report the count, which shows when a rotation of the secret is complete.
 */
export const oldKeyCookies = { count: 0 }
