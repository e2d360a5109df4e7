/** The counters of a client listener since its start, which `status()` and the metrics report. */
export interface ClientTotals {
  accepted: number
  /** Connections that were rejected or closed with an error, by error code. */
  readonly refused: Record<string, number>
  requests: number
  /** Retried writes that were answered from the reply cache. */
  answeredFromMemory: number
  /** Invalidations sent to near caches. */
  invalidations: number
  bytesIn: number
  bytesOut: number
}

export const noTotals = (): ClientTotals => ({
  accepted: 0,
  refused: {},
  requests: 0,
  answeredFromMemory: 0,
  invalidations: 0,
  bytesIn: 0,
  bytesOut: 0,
})
