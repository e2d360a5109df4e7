/** The entry point `sojourn/unstorage`: a driver for unstorage, the storage of Astro's sessions, Nuxt and Nitro. */
import { type KeyValueOptions, KeyValues } from '@sojourn/middleware'
import { withRegion } from './region-access.js'

/**
 * A driver for unstorage.
 *
 * @example const storage = createStorage({ driver: sojournDriver({ sessions }) })
 * @throws INVALID_OPTION
 */
export const sojournDriver = (options: KeyValueOptions) => {
  const values = new KeyValues(options, 'unstorage')
  return withRegion(values, {
    name: 'sojourn',
    options,
    hasItem: async (key: string) => (await values.get(key)) !== null,
    getItem: (key: string) => values.get(key),
    /** @param itemOptions its `ttl`, in seconds, overrides the driver's */
    setItem: (key: string, value: string, itemOptions?: { readonly ttl?: number }) =>
      values.set(key, value, itemOptions?.ttl),
    removeItem: (key: string) => values.delete(key),
    getKeys: (base: string) => values.keys(base),
  })
}
