/** The figures of a long run over time, and the table that says which of them grow. */
import { median, percentile } from '../numbers.js'

const BARS = '▁▂▃▄▅▆▇█'
const MAX_BARS = 30
/** A smaller rise over the last three quarters is noise. */
const MIN_GROWTH = 1.02

const partsOf = (values: readonly number[], parts: number): number[][] =>
  Array.from({ length: parts }, (_, part) =>
    values.slice(Math.floor((part * values.length) / parts), Math.floor(((part + 1) * values.length) / parts)),
  )

/** True if a figure still rises, by more than its noise, after the first quarter, in which caches and tables fill. */
export const grows = (values: readonly number[]): boolean => {
  const [, second = [], third = [], fourth = []] = partsOf(values, 4)
  const rises = median(second) < median(third) && median(third) < median(fourth)
  return rises && percentile(fourth, 0.25) > percentile(second, 0.75) * MIN_GROWTH
}

/** Bars from zero to the highest value. */
const pictureOf = (values: readonly number[]): string => {
  const medians = partsOf(values, Math.min(values.length, MAX_BARS)).map(median)
  const highest = Math.max(...medians) || 1
  return medians.map((value) => BARS[Math.round((value / highest) * (BARS.length - 1))]).join('')
}

const rounded = (value: number): string =>
  Number.isNaN(value) ? '-' : value.toFixed(Number.isInteger(value) || value >= 100 ? 0 : 1)

export class Trends {
  readonly #series = new Map<string, number[]>()

  /** Returns the value as text. */
  add(name: string, value = Number.NaN): string {
    if (!Number.isNaN(value)) this.#series.set(name, [...(this.#series.get(name) ?? []), value])
    return rounded(value)
  }

  table(): string {
    const row = (name: string, cells: readonly string[], rest: string) =>
      `${name.padEnd(26)}${cells.map((cell) => cell.padStart(8)).join('')}  ${rest}`
    const series = [...this.#series]
    const growing = series.filter(([, values]) => grows(values)).map(([name]) => name)
    return [
      row('median of each quarter', ['1st', '2nd', '3rd', '4th'], 'over time'),
      ...series.map(([name, values]) => row(name, partsOf(values, 4).map(median).map(rounded), pictureOf(values))),
      '',
      `Growing after the first quarter: ${growing.join('; ') || 'nothing'}`,
    ].join('\n')
  }
}
