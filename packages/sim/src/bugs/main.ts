/** The command `npm run bug`, which makes, renews and tries the patch file of a seeded (deliberate) bug. */
import { execFileSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { describeDetection, isCaught, tryMutation } from './mutants.js'
import { ALL_MUTATIONS, BUGS_FOLDER, bugNamed, patchSources, REPOSITORY, SEEDED_BUGS } from './mutations.js'
import { applyPatch, parseDiff } from './patch.js'

const USAGE = `Works on the seeded bugs in ${BUGS_FOLDER}. It needs an earlier build.

  npm run bug -- apply NAME        put the bug into the sources, as far as its patch still applies
  npm run bug -- save NAME         renew its patch from the unstaged changes of packages/*/src
  npm run bug -- save FOLDER/NAME  make a new bug from these changes
  npm run bug -- try NAME          run the built product with the bug, until a world shows it

Each bug first tries the seed in seeds.json that last exposed it. UPDATE_SEEDS=1 npm run test:all -- bugs records those.
`

const NEW_HEADER = 'Say here what the product does wrong.\n\nBreaks:\nSeeds: 100\n\n'

const git = (...args: string[]): string => execFileSync('git', args, { cwd: REPOSITORY, encoding: 'utf8' })

const apply = (name: string): boolean => {
  const { sources, problems } = patchSources(bugNamed(name))
  for (const [path, source] of sources) writeFileSync(new URL(path, REPOSITORY), source)
  console.log(problems.map((problem) => `left out, because ${problem}`).join('\n') || `applied ${name}`)
  return problems.length === 0
}

/** Returns the unstaged changes, with enough lines around them to tell their places from similar ones. */
const unstagedDiff = (): string => {
  const format = ['--no-color', '--no-ext-diff', '--src-prefix=a/', '--dst-prefix=b/']
  for (const contextLines of [3, 10, 30]) {
    const diff = git('diff', ...format, `--unified=${contextLines}`, '--', ':(glob)packages/*/src/**/*.ts')
    if (diff === '') throw new Error('packages/*/src has no unstaged change: write the bug into the source first')
    if (parseDiff(diff).every((file) => applyPatch(git('show', `:${file.path}`), file).problems.length === 0))
      // Hashes of files would be outdated at once, and editors remove the space of an empty line anyway.
      return diff.replace(/^index .*\n|^ $/gm, '')
  }
  throw new Error('these changes have no single place in their files')
}

const save = (name: string): boolean => {
  const known = name.includes('/') ? SEEDED_BUGS.find((bug) => name === `${bug.folder}/${bug.name}`) : bugNamed(name)
  const folders = [...new Set(SEEDED_BUGS.map(({ folder }) => folder))]
  if (!known && !folders.includes(name.split('/', 1)[0]!))
    throw new Error(`${name} is in no folder of ${BUGS_FOLDER}. They are: ${folders.join(', ')}`)
  const { path, header } = known ?? { path: `${BUGS_FOLDER}/${name}.patch`, header: NEW_HEADER }
  writeFileSync(new URL(path, REPOSITORY), header + unstagedDiff())
  console.log(`wrote ${path}. Read it, and take the bug out of the sources:\n  git apply --reverse ${path}`)
  return true
}

const tryInWorlds = async (name: string): Promise<boolean> => {
  const bug = bugNamed(name)
  if (!ALL_MUTATIONS.includes(bug)) throw new Error(`${bug.path} is for a stored plan or the nemesis`)
  const detection = await tryMutation(bug)
  console.log(describeDetection(bug, detection))
  return isCaught(bug, detection)
}

const COMMANDS = new Map(Object.entries({ apply, save, try: tryInWorlds }))

const [commandName = '', name] = process.argv.slice(2)
const command = COMMANDS.get(commandName)
try {
  if (command === undefined || name === undefined) throw new Error(USAGE)
  process.exitCode = (await command(name)) ? 0 : 1
} catch (error) {
  console.error((error as Error).message)
  process.exitCode = 2
}
