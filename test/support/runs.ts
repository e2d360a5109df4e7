/** The number of random runs, and their seeds. */
import * as fc from 'fast-check'

/**
 * Tests use a fixed seed, so that a commit always has the same result. SOJOURN_SEED=random takes a new seed each time,
 * and a number repeats that seed. Failures print it.
 */
const { SOJOURN_SEED = '20261127' } = process.env
if (!/^(-?\d+|random)$/.test(SOJOURN_SEED))
  throw new Error(`SOJOURN_SEED is ${JSON.stringify(SOJOURN_SEED)}; give a whole number, or random`)
if (SOJOURN_SEED !== 'random') fc.configureGlobal({ seed: Number(SOJOURN_SEED) })

/** `npm test` makes a fifth of the random runs, and `npm run test:all` a multiple. */
const { SOJOURN_RUNS = '0.2' } = process.env

/** The number of runs of a property: `n` times SOJOURN_RUNS, at least one. */
export const runs = (n: number): number => Math.max(1, Math.round(n * Number(SOJOURN_RUNS)))

/** False in a run that is shorter than that of `npm test`. Its few cases need not reach each rare situation. */
export const HAS_USUAL_RUNS = Number(SOJOURN_RUNS) >= 0.2

/** `npm run test:all` sets this: tests then include the previous release, every engine and every seeded bug. */
export const EVERYTHING = ['TESTS', 'ENGINES', 'MUTATIONS'].some((name) => process.env[`SOJOURN_${name}`] === 'all')
