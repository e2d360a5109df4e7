/**
 * Runs three regions and their users through rounds of faults, on the same servers. A round has four steps:
 * 1. The faults of its schedule are injected.
 * 2. Everything heals. The regions must then agree in time, and each must take a write at `all` again.
 * 3. Each region lists all sessions, `sojourn verify` compares the regions, and every session is read at `all`.
 * 4. The checkers judge the round's history. Sessions of earlier rounds must be unchanged, and ended ones stay ended.
 */

import { createWriteStream, mkdirSync, mkdtempSync, rmSync, type WriteStream, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type FaultWindow, type Loss, Prng, type Violation } from '@sojourn/sim'
import { bugEnv } from '../bugs.js'
import { atExit } from '../cleanup.js'
import { countIn } from '../numbers.js'
import { newSignal, pause } from '../pause.js'
import { REGIONS, Wires } from '../wires.js'
import { Archive, common } from './archive.js'
import { Crowd } from './crowd.js'
import { Evidence, MAX_ROUNDS_FOR_EVIDENCE } from './evidence.js'
import { Faults, type Tally } from './faults.js'
import { fixedPlanOf } from './fixed-schedule.js'
import { judge } from './judge.js'
import { watchMachine } from './machine.js'
import { Region } from './region.js'
import { findFaketime, removeTraces } from './region-clock.js'
import { type FaultKind, planOf, type RoundPlan, showStep, smallRegionOf } from './schedule.js'
import { agree, namesOf, type Settled, settle } from './settling.js'
import { Watch } from './watch.js'

/** The time of a round in addition to its faults, for healing and comparing. */
const SETTLING_MS = 12_000
const START_MS = 60_000

export interface RunOptions {
  readonly seed: number
  readonly ms: number
  /** Repeats only this round. */
  readonly round: number | undefined
  /** Plays the fixed schedule in every round. */
  readonly fixed: boolean
  /** Calls per second. */
  readonly rate: number
  readonly faults: readonly FaultKind[]
  readonly bug: string | undefined
  /** The parent directory of the run's own one. */
  readonly dir: string
}

export interface Totals extends Tally {
  rounds: number
  sessions: number
  /** Calls that clients repeated. */
  repeated: number
  starts: number
  /** The number of calls by outcome, and of failed ones by code. */
  readonly outcomes: Map<string, number>
  readonly codes: Map<string, number>
  settleMs: number
  ms: number
}

/** The current state of a run. */
export interface Progress {
  readonly ms: number
  readonly round: number
  readonly phase: 'starting' | 'going wrong' | 'settling'
  readonly operations: number
  readonly active: readonly string[]
}

/** A round that violated a rule. */
export interface Failure {
  readonly plan: RoundPlan
  readonly violations: readonly Violation[]
}

export const roundOf = ({ fixed, seed, faults }: RunOptions, round: number): RoundPlan =>
  (fixed ? fixedPlanOf : planOf)(seed, round, faults)

export class Run {
  readonly home: string
  readonly evidence = new Evidence()
  readonly #options: RunOptions
  readonly #log: WriteStream
  readonly #start = performance.now()
  readonly #losses: Loss[] = []
  #lossesBeforeRound = 0
  readonly #faultWindows: FaultWindow[] = []
  #complaints: string[] = []
  readonly #archive = new Archive()
  readonly #regions: readonly Region[]
  readonly #watch: Watch
  /** The longest delay of this process, milliseconds. */
  readonly lateMs: () => number
  #wires: Wires | undefined
  #crowd: Crowd | undefined
  #plan: RoundPlan
  #faults: Faults | undefined
  #phase: Progress['phase'] = 'starting'
  #operations = 0
  #isKept = false
  /** The kinds of faults that are impossible here, with the reasons. */
  readonly missing = new Map<FaultKind, string>()
  readonly totals: Totals = {
    rounds: 0,
    sessions: 0,
    repeated: 0,
    starts: 0,
    outcomes: new Map(),
    codes: new Map(),
    injected: new Map(),
    skipped: new Map(),
    settleMs: 0,
    ms: 0,
  }

  constructor(options: RunOptions) {
    this.#options = options
    const env = bugEnv(options.bug)
    this.home = mkdtempSync(join(options.dir, 'sojourn-nemesis-'))
    atExit(() => this.#cleanUp())
    mkdirSync(join(this.home, 'logs'))
    this.#log = createWriteStream(join(this.home, 'logs', 'run.log'))
    this.#plan = roundOf(options, options.round ?? 1)
    const faketime = findFaketime()
    if (!faketime) this.missing.set('clock', 'libfaketime is not installed (Debian: apt-get install faketime)')
    this.#regions = REGIONS.map(
      (name) =>
        new Region(name, this.home, faketime, {
          wires: () => this.#wires!,
          settings: (region) => this.#plan.settings[region],
          bugEnv: env,
          opened: (region) => {
            this.totals.starts++
            void this.#watch.opened(region)
          },
          complain: (what) => this.#complain(what),
        }),
    )
    this.#watch = new Watch(this.#regions, this.#now, this.#losses)
    this.lateMs = watchMachine(REGIONS, this.#now, this.#faultWindows)
    const why = this.#region(smallRegionOf(options.seed)).directory.mount()
    if (why) this.missing.set('fill', `no small file system can be mounted: ${why}`)
  }

  /** Milliseconds since the start of the run. */
  readonly #now = (): number => performance.now() - this.#start

  get #roundLosses(): Loss[] {
    return this.#losses.slice(this.#lossesBeforeRound)
  }

  #region(name: string): Region {
    return this.#regions.find((region) => region.name === name)!
  }

  #report(what: string): void {
    this.#log.write(`${(this.#now() / 1_000).toFixed(3).padStart(9)} ${what}\n`)
  }

  #complain(what: string): void {
    this.#report(`!!! ${what}`)
    this.#complaints.push(what)
  }

  get progress(): Progress {
    return {
      ms: this.#now(),
      round: this.#plan.round,
      phase: this.#phase,
      operations: this.#operations + (this.#crowd?.users.operations.length ?? 0),
      active: this.#faults?.active ?? [],
    }
  }

  /**
   * Plays rounds until the time is over and there is enough evidence, the signal aborts, or a round violates a rule,
   * which is then returned.
   */
  async play(signal: AbortSignal): Promise<Failure | undefined> {
    await this.#open(signal)
    for (let index = 0; !signal.aborted; index++) {
      this.#plan = roundOf(this.#options, this.#options.round ?? index + 1)
      const isTimeOver = this.#now() + this.#plan.ms + SETTLING_MS > this.#options.ms
      if (isTimeOver && (this.evidence.isEnough || index >= MAX_ROUNDS_FOR_EVIDENCE)) return undefined
      const violations = await this.#playRound(signal)
      this.totals.ms = this.#now()
      if (violations.length > 0) return { plan: this.#plan, violations }
    }
    return undefined
  }

  async #open(signal: AbortSignal): Promise<void> {
    this.#wires = await Wires.open((region, listener) => this.#region(region).server.process?.listeners?.[listener])
    await Promise.all(this.#regions.map(({ server }) => server.start(signal)))
    if (signal.aborted) return
    const why = await agree({ watch: this.#watch, now: this.#now }, START_MS)
    if (why) throw new Error(`the regions do not start: ${[why, ...this.#complaints].join('; ')}`)
    this.#crowd = new Crowd({
      regions: this.#regions,
      wires: this.#wires,
      rate: this.#options.rate,
      now: this.#now,
      report: (region, what) => this.#report(`${region.padEnd(3)} ${what}`),
      complain: (what) => this.#complain(what),
    })
    void this.#watch.poll()
  }

  async #playRound(signal: AbortSignal): Promise<readonly Violation[]> {
    const plan = this.#plan
    const crowd = this.#crowd!
    const random = new Prng(`round ${plan.seed} ${plan.round}`)
    this.#beginRound(plan, crowd)
    const faults = new Faults(
      {
        now: this.#now,
        region: (name) => this.#region(name),
        wires: this.#wires!,
        watch: this.#watch,
        losses: this.#losses,
        faultWindows: this.#faultWindows,
        missing: this.missing,
        report: (what) => this.#report(what),
        failed: (error) => this.#complain(`the nemesis failed: ${error instanceof Error ? error.stack : error}`),
      },
      this.totals,
    )
    this.#faults = faults
    const users = await crowd.gather(plan.users)
    this.#phase = 'going wrong'
    const ending = newSignal()
    const onSignal = () => ending.abort()
    signal.addEventListener('abort', onSignal)
    const working = crowd.work(users, plan.users, random.fork('users'), ending.signal)
    void faults.play(plan.steps)
    await pause(plan.ms, signal)

    this.#phase = 'settling'
    this.#report('=== everything is healed')
    await faults.heal()
    ending.abort()
    signal.removeEventListener('abort', onSignal)
    await working
    if (signal.aborted) return []
    const settled = await settle({
      regions: this.#regions,
      watch: this.#watch,
      crowd,
      archive: this.#archive,
      random: random.fork('looks'),
      now: this.#now,
      complain: (what) => this.#complain(what),
    })
    const violations = this.#judge(settled, faults)
    this.#endRound(settled, crowd)
    return violations
  }

  #beginRound(plan: RoundPlan, crowd: Crowd): void {
    this.#report(`=== round ${plan.round} of seed ${plan.seed}: ${plan.faults.join(' ')}`)
    for (const step of plan.steps) this.#report(`    ${showStep(step)}`)
    crowd.begin()
    this.#lossesBeforeRound = this.#losses.length
    this.#watch.samples = []
    this.#complaints = []
  }

  #judge(settled: Settled, faults: Faults): Violation[] {
    const { users } = this.#crowd!
    this.#report(
      settled.unsettled ? `=== no agreement: ${settled.unsettled}` : `=== agreed after ${settled.ms.toFixed(0)} ms`,
    )
    const violations = judge({
      operations: users.operations,
      sessions: users.sessions,
      losses: this.#roundLosses,
      faultWindows: this.#faultWindows,
      incarnations: this.#watch.incarnations,
      samples: this.#watch.samples,
      unexpectedErrors: this.#complaints,
      disagreement: settled.unsettled,
      settledStates: settled.states,
      clocksStepped: faults.clocksStepped,
      cuts: faults.cuts,
      filled: new Set(this.#plan.faults.includes('fill') ? [smallRegionOf(this.#options.seed)] : []),
    })
    for (const { region, wall, archived } of settled.states ?? [])
      violations.push(...this.#archive.check(region, wall, archived))
    for (const { rule, what } of violations) this.#report(`!!! [${rule}] ${what}`)
    return violations
  }

  #endRound(settled: Settled, crowd: Crowd): void {
    const { operations, sessions } = crowd.users
    this.evidence.add({ operations, losses: this.#roundLosses })
    this.totals.rounds++
    this.totals.sessions += sessions.length
    this.totals.repeated = crowd.repeated
    this.totals.settleMs = Math.max(this.totals.settleMs, settled.ms)
    for (const { outcome, code } of operations) {
      countIn(this.totals.outcomes, outcome)
      if (code) countIn(this.totals.codes, code)
    }
    this.#operations += operations.length
    if (settled.states) this.#archive.add(this.totals.rounds, namesOf(crowd), common(settled.states))
    this.#archive.expire(Date.now())
    crowd.begin()
  }

  /** Writes the information for finding the cause, from the last round. */
  saveFailure({ plan, violations }: Failure): void {
    const text = violations.map(({ rule, what }) => `[${rule}] ${what}\n`).join('')
    writeFileSync(join(this.home, 'violations.txt'), text)
    writeFileSync(join(this.home, 'schedule.json'), `${JSON.stringify(plan, undefined, 2)}\n`)
  }

  /** Ends the servers, and keeps their logs and stores beyond the exit. */
  async keepFiles(): Promise<void> {
    await this.#faults?.heal()
    await this.#crowd?.close()
    await Promise.all(this.#regions.map(({ server }) => server.kill()))
    await new Promise<void>((resolve) => this.#log.end(resolve))
    for (const { directory } of this.#regions) directory.unmount(true)
    this.#isKept = true
  }

  #cleanUp(): void {
    for (const { server } of this.#regions) if (server.process) removeTraces(server.process.pid)
    if (!this.#isKept) rmSync(this.home, { recursive: true, force: true, maxRetries: 5 })
  }
}
