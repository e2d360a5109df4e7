/** The sums and statistics of the reports. */

export const MB = 2 ** 20

export const sum = (values: Iterable<number>): number => [...values].reduce((all, value) => all + value, 0)

export const countIn = <K>(counts: Map<K, number>, key: K): void => void counts.set(key, (counts.get(key) ?? 0) + 1)

export const percentile = (values: readonly number[], share: number): number =>
  values.toSorted((a, b) => a - b)[Math.min(values.length - 1, Math.floor(values.length * share))] ?? Number.NaN

export const median = (values: readonly number[]): number => percentile(values, 0.5)

export const inSeconds = (ms: number): string => `${(ms / 1_000).toFixed(1)} s`
