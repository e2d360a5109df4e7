/** The entry point `sojourn/metrics`: the metrics of a region, for the app's registry of `prom-client`. */
export { type MetricsRegistry, registerMetrics } from '@sojourn/region/admin'
