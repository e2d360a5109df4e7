/** Warms a store up until its rate is level. */
import type { Cluster } from './cluster.js'
import type { ClusterLoad } from './cluster-process.js'
import type { Run } from './plan.js'
import { digits } from './table.js'
import { isLevel } from './turns.js'

/** The shortest and the longest warm-up, in the plan's unit of warming up. */
export interface WarmUpBounds {
  readonly min: number
  readonly max: number
}

export const SHORT_WARM_UP: WarmUpBounds = { min: 0, max: 35 }
/** Java's compiler needs minutes, and the rate can stay level for a while before it rises again. */
export const LONG_WARM_UP: WarmUpBounds = { min: 120, max: 165 }

/** Runs each load once. Returns the geometric mean of the rates, in which a slow load counts as much as a fast one. */
const pass = async (clusters: readonly Cluster[], loads: readonly ClusterLoad[], ms: number): Promise<number> => {
  const logarithms: number[] = []
  for (const cluster of clusters)
    for (const load of loads.filter((each) => cluster.supports(each))) {
      const start = performance.now()
      const { length } = await cluster.run(load, ms)
      await cluster.probeLag(1)
      logarithms.push(Math.log((1_000 * length) / (performance.now() - start)))
    }
  return Math.exp(logarithms.reduce((sum, each) => sum + each, 0) / logarithms.length)
}

/** Returns a sentence that says how long it took, and whether the rate became level. */
export const warmUp = async (
  run: Run,
  { name, warmUp: { min, max } }: { readonly name: string; readonly warmUp: WarmUpBounds },
  clusters: readonly Cluster[],
  loads: readonly ClusterLoad[],
): Promise<string> => {
  const { warmUpMs } = run.plan
  const start = performance.now()
  const rates: number[] = []
  for (;;) {
    rates.push(await pass(clusters, loads, warmUpMs / 2))
    const ms = performance.now() - start
    const seconds = Math.round(ms / 1_000)
    run.say(`${name}: ${digits(rates.at(-1)!)} calls a second after ${seconds} s of warming up`)
    if (ms >= min * warmUpMs && isLevel(rates)) return `${name}'s rate was level after a warm-up of ${seconds} s.`
    if (ms >= max * warmUpMs) return `${name}'s rate was not yet level when its warm-up ended after ${seconds} s.`
  }
}
