/** Exposes metrics in an app's registry of `prom-client` or `@prometheus-io/client`, without importing either. */
import { refuseOption } from '@sojourn/core/internal'
import type { Metric } from './instruments.js'

/** The methods of a `Registry` that are used here. */
export interface MetricsRegistry {
  registerMetric(metric: never): void
  getSingleMetric(name: string): unknown
}

/** @throws INVALID_OPTION */
export const checkRegistry = (registry: MetricsRegistry): void => {
  if (typeof registry?.registerMetric !== 'function')
    refuseOption('registry', 'give a Registry of prom-client or @prometheus-io/client, such as its `register`')
}

/** Returns one metric for all regions in this process, in the shape that a registry expects. */
const createFamily = ({ name, help, type, aggregator }: Metric) => ({
  // An OpenMetrics registry changes the name.
  name,
  help,
  type,
  /** `@prometheus-io/client` keeps the last values of a worker that has shut down, if this is `sum`. */
  aggregator: type === 'gauge' ? 'omit' : 'sum',
  /** The metric of each region. */
  sources: new Map<string, Metric>(),
  async get() {
    const labelled = [...this.sources].map(async ([region, metric]) =>
      (await metric.samples()).map((sample) => ({
        ...sample,
        labels: { ...sample.labels, ...(region && { region }) },
      })),
    )
    return { name: this.name, help, type, aggregator, values: (await Promise.all(labelled)).flat() }
  },
  /** Does nothing, because the region owns the values. */
  reset() {},
})

/**
 * Adds metrics with the label `region`, unless that is empty. They replace those of a region with the same name.
 * @returns a function that removes their values
 * @throws INVALID_OPTION if the registry has another metric with one of the names
 */
export const exposeMetrics = (registry: MetricsRegistry, region: string, metrics: readonly Metric[]): (() => void) => {
  const families = metrics.map((metric) => {
    const family = (registry.getSingleMetric(metric.name) ?? createFamily(metric)) as ReturnType<typeof createFamily>
    if (family.sources === undefined) refuseOption('registry', `has another metric named ${metric.name}. Rename it`)
    return family
  })
  for (const [index, family] of families.entries()) {
    family.sources.set(region, metrics[index]!)
    if (registry.getSingleMetric(metrics[index]!.name) !== family) registry.registerMetric(family as never)
  }
  return () => {
    for (const [index, { sources }] of families.entries())
      if (sources.get(region) === metrics[index]) sources.delete(region)
  }
}
