/**
 * The seed that last exposed each seeded bug. It is tried first, which usually saves the search. An outdated seed only
 * costs the time of one world.
 */
import { renameSync, writeFileSync } from 'node:fs'
import { ALL_MUTATIONS, BUGS_FOLDER, REPOSITORY, readRepositoryFile } from './mutations.js'

const PATH = `${BUGS_FOLDER}/seeds.json`

export const readLastSeeds = (): { readonly [bug: string]: number } => JSON.parse(readRepositoryFile(PATH))

/** Records a seed, and drops those of bugs that no longer exist. */
export const recordLastSeed = (bug: string, seed: number): void => {
  const names = ALL_MUTATIONS.map(({ name }) => name).sort()
  // The file is replaced in one step, because the processes of other bugs read it meanwhile.
  const draft = new URL(`${PATH}.new`, REPOSITORY)
  writeFileSync(draft, `${JSON.stringify({ ...readLastSeeds(), [bug]: seed }, names, 2)}\n`)
  renameSync(draft, new URL(PATH, REPOSITORY))
}
