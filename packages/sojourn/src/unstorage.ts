/** The entry point `sojourn/unstorage`: a driver for unstorage, the storage of Astro's sessions, Nuxt and Nitro. */
import { KeyCallOrder, type KeyValueOptions, KeyValues, refuseUntimedValue } from '@sojourn/middleware'
import { withRegion } from './region-access.js'

export type * from './adapter-types.js'
export type { KeyValueOptions }

/** Matches the key of one of Astro's sessions, which are meant to expire. */
const SESSION_KEY = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/

/**
 * A driver for unstorage.
 *
 * @example const storage = createStorage({ driver: sojournDriver({ sessions }) })
 * @throws INVALID_OPTION
 */
export const sojournDriver = (options: KeyValueOptions) => {
  const values = new KeyValues(options, 'unstorage')
  const order = new KeyCallOrder()
  // With `deletedFor`, all keys are sessions.
  const isSession = (key: string) => values.guardsDeletions || SESSION_KEY.test(key)
  // A browser can bring the key of a session before its value has arrived.
  const get = (key: string) => order.run(key, 'read', () => values.get(key, isSession(key) ? 'ask' : 'accept'))
  return withRegion(values, {
    name: 'sojourn',
    options,
    hasItem: async (key: string) => (await get(key)) !== null,
    getItem: get,
    /** @param itemOptions its `ttl`, in seconds, overrides the driver's */
    setItem: async (key: string, value: string, itemOptions?: { readonly ttl?: number }) => {
      if (!(itemOptions?.ttl ?? options.ttl) && !isSession(key)) refuseUntimedValue('sojournDriver')
      // A merge of two objects would be a value that nobody has set.
      const written = await order.run(key, 'write', () => values.store(key, value, itemOptions?.ttl, /* atomic */ ['']))
      // The wait comes after the key's turn, so that parallel saves wait together.
      await values.awaitLinks(written)
    },
    removeItem: (key: string) => order.run(key, 'write', () => values.delete(key)),
    getKeys: (base: string) => values.keys(base),
    clear: () => order.settled().then(() => values.clear()),
  })
}
