/**
 * Preloaded with `--import` into a process that is to run with the seeded (deliberate) bug that `SOJOURN_SIM_MUTATION`
 * names. It patches the bug's TypeScript files in memory, and loads them in place of their compiled files, which
 * stay unchanged on disk. Types are stripped, not checked, so a bug may leave a variable unused.
 */
import { registerHooks } from 'node:module'
import { transformSync } from 'rolldown/utils'
import { bugNamed, explainStaleBug, patchSources, REPOSITORY } from './mutations.js'

/** The options of tsconfig.base.json that affect the JavaScript. */
const COMPILER_OPTIONS = { target: 'es2025', typescript: { onlyRemoveTypeImports: true } }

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
  registerHooks({
    load(url, context, next) {
      const source = codeByUrl.get(url)
      return source === undefined ? next(url, context) : { format: 'module', source, shortCircuit: true }
    },
  })
}
