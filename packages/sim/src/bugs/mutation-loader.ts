/**
 * Preloaded with `--import` into a process that is to run with the seeded (deliberate) bug that `SOJOURN_SIM_MUTATION`
 * names. It patches the bug's TypeScript files in memory, and lets mutation-hooks.ts load them in place of their
 * compiled files. Types are stripped, not checked, so a bug may leave a variable unused.
 */
import nodeModule from 'node:module'
import { transformSync } from 'rolldown/utils'
import { initialize, load } from './mutation-hooks.js'
import { bugNamed, explainStaleBug, patchSources, REPOSITORY } from './mutations.js'

/** The options of tsconfig.base.json that affect the JavaScript. */
const COMPILER_OPTIONS = { target: 'es2023', typescript: { onlyRemoveTypeImports: true } }

const compile = (path: string, source: string): string => {
  const { code, errors } = transformSync(path, source, COMPILER_OPTIONS)
  if (errors.length > 0) throw errors[0]
  return code
}

const compiledUrlOf = (path: string): string =>
  new URL(path.replace('/src/', '/dist/').replace(/\.ts$/, '.js'), REPOSITORY).href

const name = process.env.SOJOURN_SIM_MUTATION
if (name) {
  const bug = bugNamed(name)
  const { sources, problems } = patchSources(bug)
  if (problems.length > 0) throw new Error(explainStaleBug(bug, problems))
  const codeByUrl = new Map([...sources].map(([path, source]) => [compiledUrlOf(path), compile(path, source)]))
  // Node.js 26 deprecates `register`, and Node.js 20 lacks its successor.
  const { registerHooks } = nodeModule as { registerHooks?: (hooks: object) => void }
  initialize(codeByUrl)
  if (registerHooks) registerHooks({ load })
  else nodeModule.register('./mutation-hooks.js', import.meta.url, { data: codeByUrl })
}
