/** The entry point `sojourn/metrics`: the metrics of a region and of a move, for the app's Prometheus registry. */
export { type MetricsRegistry, registerMetrics, registerSyncMetrics } from '@sojourn/region/admin'
