/** Measures contenders in turns, so that a machine whose speed drifts treats them alike. */
import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { Child } from './child.js'
import type { Run } from './plan.js'
import type { Row, Values } from './results.js'

export interface Round {
  readonly count: number
  readonly ms: number
}

/** A store under one kind of load. */
export interface Contender {
  play(ms: number): Promise<Round>
  /** The processes that do the work, the store's server included. */
  readonly processes: readonly { cpuMs(): Promise<number> }[]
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

/** @param share 0.5 for the median */
export const quantile = (values: readonly number[], share: number): number | undefined =>
  values.toSorted((a, b) => a - b)[Math.min(values.length - 1, Math.floor(values.length * share))]

export const perSecond = ({ count, ms }: Round): number => (1_000 * count) / ms

export const cpuMsOf = async ({ processes }: Pick<Contender, 'processes'>): Promise<number> =>
  (await Promise.all(processes.map((each) => each.cpuMs()))).reduce((sum, ms) => sum + ms, 0)

const PROFILED_ROUNDS = 4

const profile = async (run: Run, name: string, { play, processes }: Contender, roundMs: number): Promise<void> => {
  mkdirSync(run.profiles!, { recursive: true })
  const stops = await Promise.all(processes.filter((each) => each instanceof Child).map((child) => child.profile()))
  await play(PROFILED_ROUNDS * roundMs)
  const paths = stops.map((_, index) => join(run.profiles!, `${name}-${index + 1}`.replace(/\W+/g, '-')))
  const summaries = await Promise.all(stops.map((stop, index) => stop(`${paths[index]}.cpuprofile`)))
  for (const [index, summary] of summaries.entries()) run.say(`${paths[index]}.cpuprofile\n${summary}`)
}

export interface Measured {
  /** The median rates. */
  readonly row: Row
  /** The CPU time of one operation: a mean that includes background work between the rounds, such as checkpoints. */
  readonly cpuMs: Values
}

/** Gives each contender a short round to warm up, and then the plan's rounds, in alternating order. */
export const takeTurns = async (
  run: Run,
  name: string,
  contenders: ByColumn<Contender>,
  roundMs: number,
): Promise<Measured> => {
  run.say(name)
  await eachColumn(contenders, ({ play }) => play(roundMs / 2))
  const played = await eachColumn(contenders, async (contender) => ({
    contender,
    cpuBefore: await cpuMsOf(contender),
    rounds: [] as Round[],
  }))
  const order = Object.values(played)
  for (let round = 0; round < run.plan.rounds; round++, order.reverse())
    for (const { contender, rounds } of order) rounds.push(await contender.play(roundMs))
  const cpuMs = await eachColumn(played, async ({ contender, cpuBefore, rounds }) => {
    const operations = rounds.reduce((sum, { count }) => sum + count, 0)
    return ((await cpuMsOf(contender)) - cpuBefore) / operations
  })
  if (run.profiles) await eachColumn(contenders, (each, column) => profile(run, `${name} ${column}`, each, roundMs))
  const rounds = mapColumns(played, (each) => each.rounds.map(perSecond))
  return { row: { name, unit: '/s', values: mapColumns(rounds, (rates) => quantile(rates, 0.5)), rounds }, cpuMs }
}
