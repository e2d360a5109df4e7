/** Chooses among the seeded bugs, which are put into the servers on purpose to prove that the nemesis finds them. */
import { ALL_MUTATIONS, MUTATION_LOADER, SEEDED_BUGS, type SeededBug } from '@sojourn/sim'

/** The bugs that apply to servers: those written for the nemesis, and the simulator's bugs in replicas and stores. */
export const BUGS: readonly SeededBug[] = SEEDED_BUGS.filter(({ folder }) => ['nemesis', 'regions'].includes(folder))

/** The bugs that apply to a region of several processes. */
export const REGION_BUGS: readonly SeededBug[] = ALL_MUTATIONS

/** The environment that gives servers the bug. @throws for an unknown name */
export const bugEnv = (name: string | undefined, bugs = BUGS): NodeJS.ProcessEnv => {
  if (name === undefined) return {}
  if (!bugs.some((each) => each.name === name))
    throw new Error(`no bug is called ${name}; there are ${bugs.map((each) => each.name).join(', ')}`)
  return { NODE_OPTIONS: `--import ${MUTATION_LOADER}`, SOJOURN_SIM_MUTATION: name }
}
