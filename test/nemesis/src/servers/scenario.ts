/** The scenario of `npm run nemesis`, which runs three real servers under random faults and checks the results. */

import { tmpdir } from 'node:os'
import { BUGS, bugFlag } from '../bugs.js'
import { flag, type Scenario, UsageError } from '../scenario.js'
import { MIN_LOGOUTS, MIN_WRITES } from './evidence.js'
import { showFailure, showPlan, showProgress, showTotals } from './report.js'
import { Run, type RunOptions, roundOf } from './run.js'
import { FAULT_DESCRIPTIONS, FAULTS } from './schedule.js'

const ABOUT = `Runs three real servers and real clients on this machine (127.0.0.1 only), breaks what lies between and beneath them, and
judges what they did by the simulator's checkers.

  npm run nemesis                          a minute or more, from a seed that the time gives
  npm run nemesis -- --minutes 30 --seed 7 half an hour of seed 7
  npm run nemesis -- --seed 7 --round 3    the third round of it, alone, again and again until the time is over
  npm run nemesis -- --schedule --seed 7   what would go wrong, and when
  npm run nemesis -- --fixed               the schedule of CI

Faults:
${FAULTS.map((fault) => `  ${fault.padEnd(10)} ${FAULT_DESCRIPTIONS[fault]}`).join('\n')}

What cannot be brought about here is said, and left out: \`fill\` needs the right to mount, \`clock\` needs libfaketime.
A run fails if a rule was broken, and then keeps its directory. It also fails unless it has judged ${MIN_WRITES} confirmed writes
and ${MIN_LOGOUTS} logouts, and goes on beyond --minutes to get them.`

const LINE_EVERY_MS = 10_000
const REWRITE_EVERY_MS = 500
const SHOWN_ROUNDS = 5
/** A higher rate would be a load test. */
const MAX_RATE = 1_000

const flags = {
  minutes: flag.whole('how long, unless the run lacks evidence by then', 1, { max: 7 * 24 * 60 }),
  seed: flag.whole('decides what goes wrong and what users do (from the time)', undefined),
  round: flag.whole('only this round of the seed', undefined),
  fixed: flag.switch("play CI's schedule of faults instead of a random one"),
  rate: flag.whole('calls a second, of all users together, at most', 60, { max: MAX_RATE }),
  only: flag.someOf('faults to bring about (all)', 'fault', FAULTS),
  without: flag.someOf('faults to leave out', 'fault', FAULTS),
  bug: bugFlag(BUGS),
  bugs: flag.switch('list those bugs'),
  schedule: flag.switch('print the schedule of the first rounds, and run nothing'),
  dir: flag.text("where the run's directory is made (the temporary directory)", 'DIR'),
  keep: flag.switch('keep that directory although no rule was broken'),
}

/** Reports progress periodically. Returns a function that ends it. */
const startProgress = (run: Run, totalMs: number): (() => void) => {
  const { isTTY } = process.stderr
  const timer = setInterval(
    () => process.stderr.write(`${isTTY ? '\r\x1b[K' : ''}${showProgress(run.progress, totalMs)}${isTTY ? '' : '\n'}`),
    isTTY ? REWRITE_EVERY_MS : LINE_EVERY_MS,
  )
  return () => {
    clearInterval(timer)
    if (isTTY) process.stderr.write('\r\x1b[K')
  }
}

const playRounds = async (options: RunOptions, keep: boolean, signal: AbortSignal): Promise<boolean> => {
  const run = new Run(options)
  console.log(`seed ${options.seed}${options.bug ? `, with the bug ${options.bug}` : ''}`)
  for (const [fault, why] of run.missing) if (options.faults.includes(fault)) console.log(`SKIPPED: ${fault}. ${why}`)
  const failure = await run
    .play(signal)
    .finally(startProgress(run, options.ms))
    .catch(async (error: unknown) => {
      console.log(`The nemesis itself failed. Logs and stores: ${run.home}`)
      await run.keepFiles()
      throw error
    })
  console.log(`\n${showTotals(run)}\n`)
  const lacksEvidence = !signal.aborted && !run.evidence.isEnough
  if (failure || lacksEvidence || keep) await run.keepFiles()
  if (failure) {
    run.saveFailure(failure)
    console.log(showFailure(failure, options, run.home))
    return false
  }
  if (lacksEvidence || keep) console.log(`Logs and stores: ${run.home}`)
  console.log(`judged ${run.evidence}`)
  if (lacksEvidence) {
    console.log(`That is too little evidence: a run needs ${MIN_WRITES} and ${MIN_LOGOUTS}. Raise --rate or --minutes.`)
    return false
  }
  console.log(signal.aborted ? 'interrupted; no rule was broken until then' : 'no rule was broken')
  return true
}

export const scenario: Scenario<typeof flags> = {
  about: ABOUT,
  flags,
  async play(given, { catchInterrupt }) {
    const { seed = 1 + (Date.now() % 1e6), only = FAULTS, without = [], dir = tmpdir(), minutes, round } = given
    const faults = FAULTS.filter((fault) => only.includes(fault) && !without.includes(fault))
    if (faults.length === 0) throw new UsageError('--only and --without leave no fault')
    const options = { ...given, seed, faults, dir, ms: minutes * 60_000 }
    if (given.bugs) for (const { name, what } of BUGS) console.log(`${name}: ${what}`)
    else if (given.schedule)
      for (let at = round ?? 1; at <= (round ?? SHOWN_ROUNDS); at++) console.log(showPlan(roundOf(options, at)))
    else return playRounds(options, given.keep, catchInterrupt())
    return true
  },
}
