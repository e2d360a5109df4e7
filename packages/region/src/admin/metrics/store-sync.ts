/** The metrics of a `SojournStore` that keeps an app's previous store current. */
import { refuseOption } from '@sojourn/core/internal'
import { checkRegistry, exposeMetrics, type MetricsRegistry } from './registry.js'

const SYNC_HELP = {
  adopted: 'Sessions that only the previous store had',
  changed: 'Sessions that an old instance had changed in the previous store',
  removed: 'Sessions that were gone from the previous store, as after a logout at an old instance',
  failed: 'Failed calls of the previous store, and sessions that Sojourn could not store',
}

type CounterName = keyof typeof SYNC_HELP

/**
 * Adds the counters of a `SojournStore` with `syncWith` to a registry, such as `sojourn_sync_changed_total`. For a store
 * without that option, it adds nothing.
 * @example
 * import { register } from 'prom-client'
 * registerSyncMetrics(new SojournStore({ sessions, syncWith: new RedisStore({ client }) }), register)
 * @throws INVALID_OPTION
 */
export const registerSyncMetrics = (
  store: { readonly sync: Readonly<Record<CounterName, number>> | undefined },
  registry: MetricsRegistry,
): void => {
  if (!('sync' in Object(store)))
    refuseOption('syncWith', 'give registerSyncMetrics the SojournStore that has this option')
  checkRegistry(registry)
  const { sync } = store
  if (sync === undefined) return
  const metrics = Object.entries(SYNC_HELP).map(([name, help]) => ({
    name: `sojourn_sync_${name}_total`,
    help,
    type: 'counter' as const,
    aggregator: 'sum' as const,
    samples: () => [{ labels: {}, value: sync[name as CounterName] }],
  }))
  exposeMetrics(registry, '', metrics)
}
