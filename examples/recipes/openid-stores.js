/**
 * Stores for express-openid-connect. For back-channel logouts, that library deletes a key and writes it again, which
 * `SojournStore` refuses. If you set the region's `session.maxLifetime`, give at least the library's
 * `absoluteDuration`.
 *
 * The library saves whole sessions, so a parallel request can write old tokens back. Turn off the provider's rotation
 * of refresh tokens, or use openid-client with `withLock`.
 */
import { sojournDriver } from 'sojourn/unstorage'

const storeOf = (options) => {
  const values = sojournDriver(options)
  return {
    get: async (key) => JSON.parse(await values.getItem(key)),
    set: async (key, value) =>
      values.setItem(key, JSON.stringify(value), { ttl: Math.max(1, value.cookie.maxAge / 1000) }),
    destroy: async (key) => values.removeItem(key),
  }
}

// app.use(auth({ ...yourOptions, ...stores(sessions) }))
export const stores = (sessions) => ({
  session: { store: storeOf({ sessions, base: 'logins', deletedFor: '1h' }) },
  backchannelLogout: { store: storeOf({ sessions, base: 'logouts' }) },
})
