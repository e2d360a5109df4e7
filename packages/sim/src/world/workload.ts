/** Draws the workload of a simulated run: how often users make each call, and at which consistency levels. */
import type { Level } from '@sojourn/core/internal'
import type { Prng } from '../machine/prng.js'
import { OPERATIONS } from './plan.js'

/** Relative frequencies of calls. */
export type OperationWeights = { readonly [kind in (typeof OPERATIONS)[number]]: number }

/** The default workload, which consists mostly of reads and edits. */
export const DEFAULT_WEIGHTS: OperationWeights = {
  create: 6,
  get: 20,
  set: 20,
  save: 5,
  add: 15,
  drop: 6,
  increment: 15,
  touch: 8,
  rotate: 2,
  end: 3,
}

/** Scales each weight by a random factor, so that every run has a different workload. */
export const drawWeights = (random: Prng, baseWeights: OperationWeights): OperationWeights =>
  Object.fromEntries(OPERATIONS.map((kind) => [kind, random.between(0.2, 1) * baseWeights[kind]])) as OperationWeights

/** Draws the relative frequencies of consistency levels. */
export const drawLevels = (random: Prng): { readonly [level in Level & string]?: number } =>
  random.pick([{ local: 1 }, { majority: 1 }, { local: 3, majority: 2, all: 0.3 }])
