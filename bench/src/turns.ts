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
  /** The processes that call the store, and so include an embedded one. Their allocations are counted. */
  readonly callers?: readonly Pick<Child, 'allocatedBytes'>[]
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

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0)

export const cpuMsOf = async ({ processes }: Pick<Contender, 'processes'>): Promise<number> =>
  sum(await Promise.all(processes.map((each) => each.cpuMs())))

const allocatedBy = async ({ callers = [] }: Contender): Promise<number> =>
  sum(await Promise.all(callers.map((each) => each.allocatedBytes())))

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

const profileAll = async (run: Run, name: string, contenders: ByColumn<Contender>, roundMs: number): Promise<void> => {
  if (run.profiles) await eachColumn(contenders, (each, column) => profile(run, `${name} ${column}`, each, roundMs))
}

export interface Measured {
  /** The mean rates. A median would leave out the rounds with a checkpoint or a compaction. */
  readonly row: Row
  /** The CPU time of one operation: a mean that includes background work between the rounds, such as checkpoints. */
  readonly cpuMs: Values
  /** The same for each round, with the background work since the previous one. */
  readonly cpuRounds: NonNullable<Row['rounds']>
}

type PlayedRound = Round & { readonly cpuMs: number; readonly allocatedBytes: number }

/** The longest wait for deferred work, as a multiple of the turn. */
const MAX_DEFERRED_TURNS = 10

/** Plays a turn, and waits for the work that the contender has left for later. */
const playToEnd = async ({ plan }: Run, { play, afterRound, processes }: Contender, turnMs: number) => {
  const { count, ms } = await play(turnMs)
  // A compaction takes no less time after a short turn.
  const deferredMs = await awaitDeferredWork(processes, MAX_DEFERRED_TURNS * Math.max(turnMs, plan.appRoundMs))
  await afterRound?.()
  return { count, ms, deferredMs }
}

/**
 * A longer round is divided into turns of this length, and is announced. The speed of a shared machine can halve within
 * seconds, which would otherwise hit one contender's round and spare the other's.
 */
const MAX_TURN_MS = 750

/** The turns of {@link takeShortTurns}. In shorter ones, the start and the end of the load would weigh too much. */
const SHORT_TURN_MS = 100

interface Player {
  readonly contender: Contender
  /** The CPU time of its processes at the end of its last turn. */
  cpuMs: number
  readonly rounds: PlayedRound[]
}

const shuffled = <T>(items: readonly T[]): T[] =>
  items
    .map((item) => ({ item, rank: Math.random() }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ item }) => item)

/**
 * Gives each player one round, which includes its deferred work. Their order is drawn anew for each turn, so that none
 * always follows the same one, or always finds its own data in the CPU's caches.
 */
const playRound = async (run: Run, players: readonly Player[], roundMs: number, maxTurnMs: number): Promise<void> => {
  const turnCount = Math.ceil(roundMs / maxTurnMs)
  const totals = new Map(players.map((player) => [player, { count: 0, ms: 0, cpuMs: 0, allocatedBytes: 0 }]))
  const storeOf = ({ contender }: Player) => contender.store ?? contender
  const deferred = new Map(players.map((player) => [storeOf(player), { count: 0, ms: 0 }]))
  for (let turn = 1; turn <= turnCount; turn++)
    for (const player of shuffled(players)) {
      const { contender } = player
      // Since its last turn, the processes of a shared store have worked for other contenders.
      const cpuBefore = contender.store ? await cpuMsOf(contender) : player.cpuMs
      const bytesBefore = await allocatedBy(contender)
      const { count, ms, deferredMs } = await playToEnd(run, contender, roundMs / turnCount)
      const [total, ofStore] = [totals.get(player)!, deferred.get(storeOf(player))!]
      player.cpuMs = await cpuMsOf(contender)
      total.count += count
      total.ms += ms
      total.cpuMs += player.cpuMs - cpuBefore
      total.allocatedBytes += (await allocatedBy(contender)) - bytesBefore
      ofStore.count += count
      ofStore.ms += deferredMs
    }
  for (const [player, total] of totals) {
    const ofStore = deferred.get(storeOf(player))!
    player.rounds.push({ ...total, ms: total.ms + (ofStore.ms * total.count) / Math.max(1, ofStore.count) })
  }
}

const playersOf = (contenders: ByColumn<Contender>) =>
  mapColumns(contenders, (contender): Player => ({ contender, cpuMs: 0, rounds: [] }))

/** The passes whose mean is compared with that of as many before them. */
const COMPARED_PASSES = 3
const MAX_RISE = 1.05

/** True if the rates of the latest passes have stopped rising. */
export const isLevel = (rates: readonly number[]): boolean =>
  rates.length >= 2 * COMPARED_PASSES &&
  sum(rates.slice(-COMPARED_PASSES)) <= MAX_RISE * sum(rates.slice(-2 * COMPARED_PASSES, -COMPARED_PASSES))

/**
 * Gives the players turns that do not count, until the rate of each has been level. A new load or a new shape of data
 * makes V8 compile code again. All play to the end, because V8 shrinks the heap of an idle process.
 */
const warmUp = async (run: Run, players: readonly Player[]): Promise<void> => {
  const rising = new Map(players.map((player) => [player, [] as number[]]))
  for (let turn = 0; turn < run.plan.maxWarmUpTurns && rising.size > 0; turn++)
    for (const player of players) {
      const rate = perSecond(await playToEnd(run, player.contender, run.plan.warmUpMs / 8))
      const rates = rising.get(player)
      rates?.push(rate)
      if (rates && isLevel(rates)) rising.delete(player)
    }
  for (const player of players) player.cpuMs = await cpuMsOf(player.contender)
}

/** The contenders of several rows, by the name of their row. */
type Loads = { readonly [name: string]: ByColumn<Contender> }

/**
 * Warms each contender up, and gives it its rounds. While a control shows noise, it adds as many rounds again. The
 * contenders of all rows take turns with each other, so that the rows can be compared, too.
 */
export const takeTurnsTogether = async (
  run: Run,
  loads: Loads,
  roundMs: number,
  rounds = run.plan.rounds,
): Promise<Measured[]> => {
  const title = Object.keys(loads).join('; ')
  run.say(title)
  const matches = Object.entries(loads).map(([name, contenders]) => ({ name, played: playersOf(contenders) }))
  const players = matches.flatMap(({ played }) => Object.values(played))
  const isNoisy = ({ name, played }: (typeof matches)[number]) => {
    const measured = summarize(name, played)
    return noisyRows({ columns: Object.keys(played), rows: [measured.row, cpuRow(name, measured)] }).length > 0
  }
  await warmUp(run, players)
  for (let round = 1; ; round++) {
    if (roundMs > MAX_TURN_MS) run.say(`${title}, round ${round} of ${rounds}`)
    await playRound(run, players, roundMs, MAX_TURN_MS)
    if (round % rounds !== 0 || (round < run.plan.maxRounds && matches.some(isNoisy))) continue
    for (const [name, contenders] of Object.entries(loads)) await profileAll(run, name, contenders, roundMs)
    return matches.map(({ name, played }) => summarize(name, played))
  }
}

/** Like {@link takeTurnsTogether}, for one row. */
export const takeTurns = async (
  run: Run,
  name: string,
  contenders: ByColumn<Contender>,
  roundMs: number,
  rounds?: number,
): Promise<Measured> => (await takeTurnsTogether(run, { [name]: contenders }, roundMs, rounds))[0]!

/** Like {@link takeTurns}, in the plan's long rounds. The control takes no part, because that would take too long. */
export const takeLongTurns = (run: Run, name: string, contenders: ByColumn<Contender>): Promise<Measured> =>
  takeTurns(run, name, { ...contenders, [CONTROL]: undefined }, run.plan.longRoundMs, run.plan.longRounds)

/** The rounds that a noisy row gets at a time. */
const ADDED_ROUNDS = 2

/**
 * Measures the rates of several loads, in rounds of many short turns. Such a round gives every contender nearly the
 * same stretch of the machine's time, and a single stall or garbage collection cannot decide it.
 *
 * Noisy rows get further rounds only after all loads have had theirs. A bad phase of the machine may be over by then,
 * and the time that is left goes to the rows that need it.
 *
 * @param endAt the time after which no rounds are added, by `performance.now()`
 */
export const takeShortTurns = async (run: Run, loads: Loads, endAt: number): Promise<Row[]> => {
  const { shortTurnRounds, shortTurnRoundMs, maxRounds } = run.plan
  const matches = Object.entries(loads).map(([name, contenders]) => ({ name, played: playersOf(contenders) }))
  type Match = (typeof matches)[number]
  const rowOf = ({ name, played }: Match) => summarize(name, played).row
  const play = async ({ name, played }: Match, rounds: number) => {
    run.say(name)
    const players = Object.values(played)
    await warmUp(run, players)
    for (let round = 0; round < rounds; round++) await playRound(run, players, shortTurnRoundMs, SHORT_TURN_MS)
  }
  const needsRounds = (match: Match) =>
    performance.now() < endAt &&
    Object.values(match.played).every(({ rounds }) => rounds.length < maxRounds) &&
    noisyRows({ columns: Object.keys(match.played), rows: [rowOf(match)] }).length > 0

  // The summary has no control, and is to be quick.
  for (const match of matches) await play(match, run.isHeadlines ? shortTurnRounds / 2 : shortTurnRounds)
  while (matches.some(needsRounds)) for (const match of matches) if (needsRounds(match)) await play(match, ADDED_ROUNDS)
  for (const [name, contenders] of Object.entries(loads)) await profileAll(run, name, contenders, run.plan.appRoundMs)
  return matches.map(rowOf)
}

const summarize = (name: string, played: ByColumn<Player>): Measured => {
  const rounds = mapColumns(played, (each) => each.rounds.map(perSecond))
  const sumOf = (all: readonly PlayedRound[], key: keyof PlayedRound) => sum(all.map((round) => round[key]))
  const values = mapColumns(played, (each) =>
    perSecond({ count: sumOf(each.rounds, 'count'), ms: sumOf(each.rounds, 'ms') }),
  )
  const allocatedBytes = mapColumns(played, (each) =>
    each.contender.callers ? sumOf(each.rounds, 'allocatedBytes') / sumOf(each.rounds, 'count') : undefined,
  )
  return {
    row: { name, unit: '/s', values, rounds, allocatedBytes },
    cpuMs: mapColumns(played, (each) => sumOf(each.rounds, 'cpuMs') / sumOf(each.rounds, 'count')),
    cpuRounds: mapColumns(played, (each) => each.rounds.map(({ cpuMs, count }) => cpuMs / count)),
  }
}

/** Returns the row of the CPU time of one operation. */
export const cpuRow = (name: string, { row, cpuMs, cpuRounds }: Measured): Row => ({
  name,
  unit: 'ms',
  values: cpuMs,
  rounds: cpuRounds,
  allocatedBytes: row.allocatedBytes,
})
