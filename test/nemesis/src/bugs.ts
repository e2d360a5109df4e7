/** Chooses among the seeded bugs, which are put into the servers on purpose to prove that the nemesis finds them. */

import { MUTATION_LOADER, SEEDED_BUGS, type SeededBug } from '@sojourn/sim'
import { flag } from './scenario.js'

/** The bugs that apply to servers: those written for the nemesis, and the simulator's bugs in replicas and stores. */
export const BUGS: readonly SeededBug[] = SEEDED_BUGS.filter(({ folder }) => ['nemesis', 'regions'].includes(folder))

/** The environment that gives a process the bug. */
export const bugEnv = (name: string | undefined): NodeJS.ProcessEnv =>
  name === undefined ? {} : { NODE_OPTIONS: `--import ${MUTATION_LOADER}`, SOJOURN_SIM_MUTATION: name }

export const bugFlag = (bugs: readonly SeededBug[]) =>
  flag.oneOf(
    'put a seeded bug into the product, to see whether it is noticed',
    bugs.map(({ name }) => name),
  )
