/** Formats the progress and the result of a nemesis run. */
import { sum } from '../numbers.js'
import type { Failure, Progress, Run, RunOptions } from './run.js'
import { FAULTS, type RoundPlan, showStep } from './schedule.js'

const thousands = (value: number): string => Math.round(value).toLocaleString('en-US')

const clock = (ms: number): string => {
  const seconds = Math.floor(ms / 1_000)
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, '0')}`
}

/** The progress line. */
export const showProgress = ({ ms, round, phase, operations, active }: Progress, totalMs: number): string =>
  [`${clock(ms)} of ${clock(totalMs)}, round ${round}, ${thousands(operations)} operations, ${phase}`, ...active].join(
    ' | ',
  )

/** The command that repeats a round. */
export const commandOf = ({ seed, ms, rate, faults, fixed, bug }: RunOptions, round: number): string =>
  [
    `npm run nemesis -- --seed ${seed} --round ${round} --minutes ${Math.ceil(ms / 60_000)} --rate ${rate}`,
    faults.length < FAULTS.length ? ` --only ${faults.join(',')}` : '',
    fixed ? ' --fixed' : '',
    bug ? ` --bug ${bug}` : '',
  ].join('')

export const showPlan = (plan: RoundPlan): string =>
  [
    `round ${plan.round} of seed ${plan.seed}, ${plan.ms / 1_000} s: ${plan.faults.join(' ')}`,
    ...plan.steps.map((step) => `  ${showStep(step)}`),
  ].join('\n')

const MAX_SHOWN = 10

export const showFailure = ({ plan, violations }: Failure, options: RunOptions, home: string): string => {
  const unique = [...new Map(violations.map((each) => [`${each.rule}${each.what}`, each])).values()]
  return [
    `A rule was broken in round ${plan.round} of seed ${plan.seed}:`,
    ...unique.slice(0, MAX_SHOWN).map(({ rule, what }) => `[${rule}] ${what}`),
    ...(unique.length > MAX_SHOWN ? [`and ${unique.length - MAX_SHOWN} more`] : []),
    '',
    'The schedule:',
    showPlan(plan),
    '',
    `Logs, schedule and stores: ${home}`,
    `The same schedule again:   ${commandOf(options, plan.round)}`,
  ].join('\n')
}

/** A summary of the run as a Markdown table. */
export const showTotals = ({ totals, missing, lateMs }: Run): string => {
  const operations = sum(totals.outcomes.values())
  const faults = sum(totals.injected.values())
  const skipped = sum(totals.skipped.values())
  const sorted = (of: ReadonlyMap<string, number>) => [...of].sort(([a], [b]) => (a < b ? -1 : 1))
  return [
    '| | |',
    '|---|---:|',
    `| minutes | ${(totals.ms / 60_000).toFixed(1)} |`,
    `| rounds | ${totals.rounds} |`,
    `| sessions | ${thousands(totals.sessions)} |`,
    `| operations of clients | ${thousands(operations)} |`,
    ...sorted(totals.outcomes).map(([outcome, count]) => `| – ${WORDS[outcome] ?? outcome} | ${thousands(count)} |`),
    ...sorted(totals.codes).map(([code, count]) => `| – of them \`${code}\` | ${thousands(count)} |`),
    `| calls that clients asked again after a connection had ended | ${thousands(totals.repeated)} |`,
    `| processes started | ${thousands(totals.starts)} |`,
    `| faults | ${thousands(faults)} |`,
    ...FAULTS.map((fault) => `| – ${fault} | ${missing.has(fault) ? 'skipped' : (totals.injected.get(fault) ?? 0)} |`),
    `| faults of the schedule that met another one | ${skipped} |`,
    `| seconds until healed regions agreed, at most | ${(totals.settleMs / 1_000).toFixed(1)} |`,
    `| milliseconds that this machine was late, at most | ${thousands(lateMs())} |`,
  ].join('\n')
}

const WORDS: { readonly [outcome: string]: string } = {
  ok: 'acknowledged, or answered',
  absent: 'no such session',
  unmet: 'durable in one region, quorum not met',
  refused: 'refused',
  crashed: 'nobody knows',
}
