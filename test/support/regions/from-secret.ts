/** Options for regions whose links have TLS with a key from the secret. */
export const LONG_SECRET = 'a secret of the tests, long enough for TLS'
export const OTHER_SECRET = 'another secret of the tests, long enough for TLS'

export const FROM_SECRET = { secret: LONG_SECRET, tls: { fromSecret: true } } as const
