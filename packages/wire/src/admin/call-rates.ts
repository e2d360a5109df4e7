/** Computes rates and latencies from activity samples, for the console and the command line. */
import type { ActivitySample, CallFigures } from './activity.js'

export interface CallRate {
  readonly perSecond: number
  readonly errorsPerSecond: number
  /** The median and the 99th percentile, as the upper bounds of their histogram buckets. Undefined without calls. */
  readonly p50Ms: number | undefined
  readonly p99Ms: number | undefined
}

const quantileMs = (figures: readonly CallFigures[], quantile: number): number | undefined => {
  const buckets = figures.flatMap(({ seconds }) => Object.entries(seconds)).sort(([a], [b]) => Number(a) - Number(b))
  let remaining = quantile * buckets.reduce((sum, [, count]) => sum + count, 0)
  for (const [bound, count] of buckets) {
    remaining -= count
    if (remaining <= 0) return Number(bound) * 1_000
  }
  return undefined
}

/**
 * Returns the rate of one call, or of all calls together.
 * @example callRate(samples.slice(-60), 'get').p99Ms
 */
export const callRate = (samples: readonly ActivitySample[], call?: string): CallRate => {
  const figures = samples.flatMap(({ calls }) => (call === undefined ? Object.values(calls) : (calls[call] ?? [])))
  // A stalled server skips samples, so their number is not the duration.
  const seconds = 1 + ((samples.at(-1)?.at ?? 0) - (samples[0]?.at ?? 0)) / 1_000
  const perSecond = (name: 'count' | 'errors') => figures.reduce((sum, figure) => sum + figure[name], 0) / seconds
  return {
    perSecond: perSecond('count'),
    errorsPerSecond: perSecond('errors'),
    p50Ms: quantileMs(figures, 0.5),
    p99Ms: quantileMs(figures, 0.99),
  }
}

/**
 * Returns the rate of each call that occurred, ordered by name.
 * @example callRates(samples).map(({ call, perSecond }) => `${call}: ${perSecond}`)
 */
export const callRates = (samples: readonly ActivitySample[]): (CallRate & { readonly call: string })[] =>
  [...new Set(samples.flatMap(({ calls }) => Object.keys(calls)))]
    .sort()
    .map((call) => ({ call, ...callRate(samples, call) }))
