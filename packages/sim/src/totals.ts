/** Sums up the statistics of many simulated runs, and formats them for `npm run sim`. */
import type { RunResult } from './world/result.js'

export interface Totals {
  seeds: number
  simulatedMs: number
  operations: number
  /** The number of network frames that were sent. */
  frames: number
  faults: { [fault: string]: number }
  /** Counts of notable events, by description. Despite the name, every kind of world adds its own. */
  clients: { [label: string]: number }
  /** The most one-second rounds that any run needed to converge after its repairs. */
  maxRounds: number
}

export const emptyTotals = (): Totals => ({
  seeds: 0,
  simulatedMs: 0,
  operations: 0,
  frames: 0,
  faults: {},
  clients: {},
  maxRounds: 0,
})

export const addTotals = (sum: Totals, { totals }: Pick<RunResult, 'totals'>): void => {
  sum.seeds++
  sum.simulatedMs += totals.simulatedMs
  sum.operations += totals.operations
  sum.frames += totals.frames
  sum.maxRounds = Math.max(sum.maxRounds, totals.rounds)
  for (const [fault, count] of Object.entries(totals.faults)) sum.faults[fault] = (sum.faults[fault] ?? 0) + count
  for (const [label, count] of Object.entries(totals.clients)) sum.clients[label] = (sum.clients[label] ?? 0) + count
}

const formatCount = (value: number): string => Math.round(value).toLocaleString('en-US')

/** Formats the totals as one progress line. */
export const formatProgress = (sum: Totals, wallMs: number): string => {
  const faults = Object.values(sum.faults).reduce((total, count) => total + count, 0)
  return `${formatCount(sum.seeds)} seeds, ${(sum.simulatedMs / 3_600_000).toFixed(1)} h simulated, ${formatCount(sum.operations)} operations, ${formatCount(faults)} faults, ${formatCount(sum.simulatedMs / Math.max(1, wallMs))}× real time`
}

/** Formats the totals as a Markdown table. */
export const formatTotals = (sum: Totals, wallMs: number): string =>
  [
    '| | |',
    '|---|---:|',
    `| seeds | ${formatCount(sum.seeds)} |`,
    `| simulated hours | ${formatCount(sum.simulatedMs / 3_600_000)} |`,
    `| operations of clients | ${formatCount(sum.operations)} |`,
    ...Object.entries(sum.clients).map(([label, count]) => `| – ${label} | ${formatCount(count)} |`),
    `| frames | ${formatCount(sum.frames)} |`,
    `| faults | ${formatCount(Object.values(sum.faults).reduce((total, count) => total + count, 0))} |`,
    ...Object.entries(sum.faults)
      .sort(([a], [b]) => (a < b ? -1 : 1))
      .map(([fault, count]) => `| – ${fault} | ${formatCount(count)} |`),
    `| rounds of a second until healed regions agreed, at most | ${sum.maxRounds} |`,
    `| times faster than real time | ${formatCount(sum.simulatedMs / Math.max(1, wallMs))} |`,
  ].join('\n')
