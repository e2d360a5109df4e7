/** Measures contenders in turns, so that a machine whose speed drifts treats them alike. */
import type { ChildProcess } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from './child.js'
import { awaitDeferredWork } from './deferred-work.js'
import type { Run } from './plan.js'
import { CONTROL, noisyRows, type Row, type Values } from './results.js'

export interface Round {
  readonly count: number
  readonly ms: number
}

/** A process whose CPU time can be read. */
export interface Timed {
  readonly process: Pick<ChildProcess, 'pid'>
  cpuMs(): Promise<number>
}

/** Such a process that the benchmark has started itself. */
export interface Measurable extends Timed {
  readonly process: ChildProcess
}

/** A store under one kind of load. */
export interface Contender {
  play(ms: number): Promise<Round>
  /** Called when a round and its deferred work are over. */
  afterRound?(): Promise<void>
  /**
   * Names the store, if other contenders load it too. They share its deferred work by their numbers of operations,
   * because a periodic rewrite can fall into the turns of the same contender each time.
   */
  readonly store?: object
  /** The processes that do the work, the store's server included. */
  readonly processes: readonly Timed[]
}

/** Values by the title of their column; undefined for a store that does not take part. */
export type ByColumn<T> = { readonly [column: string]: T | undefined }

export const present = <T>(all: ByColumn<T>): [column: string, value: T][] =>
  Object.entries(all).filter((entry): entry is [string, T] => entry[1] !== undefined)

export const mapColumns = <T, U>(all: ByColumn<T>, map: (value: T) => U): { [column: string]: U } =>
  Object.fromEntries(present(all).map(([column, value]) => [column, map(value)]))

/** Like {@link mapColumns}, but awaits one column after the other. */
export const eachColumn = async <T, U>(
  all: ByColumn<T>,
  map: (value: T, column: string) => Promise<U>,
): Promise<{ [column: string]: U }> => {
  const results: { [column: string]: U } = {}
  for (const [column, value] of present(all)) results[column] = await map(value, column)
  return results
}

export const perSecond = ({ count, ms }: Round): number => (1_000 * count) / ms

export const cpuMsOf = async ({ processes }: Pick<Contender, 'processes'>): Promise<number> =>
  (await Promise.all(processes.map((each) => each.cpuMs()))).reduce((sum, ms) => sum + ms, 0)

const PROFILED_ROUNDS = 12
const MAX_PROFILE_MS = 6_000

const profile = async (
  run: Run,
  name: string,
  { play, afterRound, processes }: Contender,
  roundMs: number,
): Promise<void> => {
  mkdirSync(run.profiles!, { recursive: true })
  const stops = await Promise.all(processes.filter((each) => each instanceof Child).map((child) => child.profile()))
  await play(Math.min(MAX_PROFILE_MS, PROFILED_ROUNDS * roundMs))
  await afterRound?.()
  const paths = stops.map((_, index) => join(run.profiles!, `${name}-${index + 1}`.replace(/\W+/g, '-')))
  const summaries = await Promise.all(stops.map((stop, index) => stop(`${paths[index]}.cpuprofile`)))
  for (const [index, summary] of summaries.entries()) run.say(`${paths[index]}.cpuprofile\n${summary}`)
}

export interface Measured {
  /** The mean rates. A median would leave out the rounds with a checkpoint or a compaction. */
  readonly row: Row
  /** The CPU time of one operation: a mean that includes background work between the rounds, such as checkpoints. */
  readonly cpuMs: Values
  /** The same for each round, with the background work since the previous one. */
  readonly cpuRounds: NonNullable<Row['rounds']>
}

type PlayedRound = Round & { readonly cpuMs: number }

/** The longest wait for deferred work, as a multiple of the round. */
const MAX_DEFERRED_ROUNDS = 10

/** Plays a round, and waits for the work that the contender has left for later. */
const playToEnd = async ({ play, afterRound, processes }: Contender, roundMs: number) => {
  const { count, ms } = await play(roundMs)
  const deferredMs = await awaitDeferredWork(processes, MAX_DEFERRED_ROUNDS * roundMs)
  await afterRound?.()
  return { count, ms, deferredMs }
}

/**
 * A longer round is divided into turns of this length, and is announced. The speed of a shared machine can halve within
 * seconds, which would otherwise hit one contender's round and spare the other's.
 */
const MAX_TURN_MS = 750

interface Player {
  readonly contender: Contender
  /** The CPU time of its processes at the end of its last round. */
  cpuMs: number
  readonly rounds: PlayedRound[]
}

/** Gives each player one round, which includes its deferred work. Their order is reversed after each turn. */
const playRound = async (order: Player[], roundMs: number): Promise<void> => {
  const turnCount = Math.ceil(roundMs / MAX_TURN_MS)
  const sums = new Map(order.map((player) => [player, { count: 0, ms: 0, cpuMs: 0 }]))
  const storeOf = ({ contender }: Player) => contender.store ?? contender
  const deferred = new Map(order.map((player) => [storeOf(player), { count: 0, ms: 0 }]))
  for (let turn = 1; turn <= turnCount; turn++, order.reverse())
    for (const player of order) {
      const { count, ms, deferredMs } = await playToEnd(player.contender, roundMs / turnCount)
      const [sum, ofStore] = [sums.get(player)!, deferred.get(storeOf(player))!]
      sum.count += count
      sum.ms += ms
      ofStore.count += count
      ofStore.ms += deferredMs
      if (turn < turnCount) continue
      const cpuBefore = player.cpuMs
      player.cpuMs = await cpuMsOf(player.contender)
      sum.cpuMs = player.cpuMs - cpuBefore
    }
  for (const [player, sum] of sums) {
    const ofStore = deferred.get(storeOf(player))!
    player.rounds.push({ ...sum, ms: sum.ms + (ofStore.ms * sum.count) / Math.max(1, ofStore.count) })
  }
}

/**
 * Gives each contender a short round to warm up, and then its rounds, in alternating order. While the control
 * shows noise, it adds as many rounds again.
 */
export const takeTurns = async (
  run: Run,
  name: string,
  contenders: ByColumn<Contender>,
  roundMs: number,
  rounds = run.plan.rounds,
): Promise<Measured> => {
  run.say(name)
  await eachColumn(contenders, (contender) => playToEnd(contender, run.plan.warmUpMs / 4))
  const played = await eachColumn(contenders, async (contender) => ({
    contender,
    cpuMs: await cpuMsOf(contender),
    rounds: [] as PlayedRound[],
  }))
  const order = Object.values(played)
  for (let round = 1; ; round++) {
    if (roundMs > MAX_TURN_MS) run.say(`${name}, round ${round} of ${rounds}`)
    await playRound(order, roundMs)
    if (round % rounds !== 0) continue
    const measured = summarize(name, played)
    const table = { columns: Object.keys(played), rows: [measured.row, cpuRow(name, measured)] }
    if (round < run.plan.maxRounds && noisyRows(table).length > 0) continue
    if (run.profiles) await eachColumn(contenders, (each, column) => profile(run, `${name} ${column}`, each, roundMs))
    return measured
  }
}

/** Like {@link takeTurns}, in the plan's long rounds. The control takes no part, because that would take too long. */
export const takeLongTurns = (run: Run, name: string, contenders: ByColumn<Contender>): Promise<Measured> =>
  takeTurns(run, name, { ...contenders, [CONTROL]: undefined }, run.plan.longRoundMs, run.plan.longRounds)

const summarize = (name: string, played: ByColumn<{ readonly rounds: readonly PlayedRound[] }>): Measured => {
  const rounds = mapColumns(played, (each) => each.rounds.map(perSecond))
  const sumOf = (all: readonly PlayedRound[], key: keyof PlayedRound) => all.reduce((sum, round) => sum + round[key], 0)
  const values = mapColumns(played, (each) =>
    perSecond({ count: sumOf(each.rounds, 'count'), ms: sumOf(each.rounds, 'ms') }),
  )
  return {
    row: { name, unit: '/s', values, rounds },
    cpuMs: mapColumns(played, (each) => sumOf(each.rounds, 'cpuMs') / sumOf(each.rounds, 'count')),
    cpuRounds: mapColumns(played, (each) => each.rounds.map(({ cpuMs, count }) => cpuMs / count)),
  }
}

/** Returns the row of the CPU time of one operation. */
export const cpuRow = (name: string, { cpuMs, cpuRounds }: Measured): Row => ({
  name,
  unit: 'ms',
  values: cpuMs,
  rounds: cpuRounds,
})
