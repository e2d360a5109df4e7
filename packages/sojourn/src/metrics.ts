/** The entry point `sojourn/metrics`: the metrics of a region, for the app's Prometheus registry. */
export { type MetricsRegistry, registerMetrics } from '@sojourn/region/admin'
