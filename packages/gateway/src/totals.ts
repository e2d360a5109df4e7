/** Counts events of all client connections since the listener started. */
export interface ClientTotals {
  accepted: number
  /** Refused and closed connections, by code. */
  readonly refused: Record<string, number>
  requests: number
  /** Repeated writes that were answered from the reply cache. */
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
