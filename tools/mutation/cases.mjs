/** Loads the convergence properties without a test runner, so that a single case can run again and again. */
import { existsSync, readFileSync } from 'node:fs'
import { registerHooks } from 'node:module'
import { basename } from 'node:path'
import { fileURLToPath } from 'node:url'
import fc from 'fast-check'
import { transformSync } from 'rolldown/utils'
import { collected } from './fast-check.mjs'

const ROOT = new URL('../../', import.meta.url)

const builtUrlOf = (url) => url.replace(/(\/packages\/[^/]+)\/src\/(.*)\.[jt]s$/, '$1/dist/$2.js')

/** Test files get the stand-ins of this folder, and the built product. */
const resolve = (specifier, context, next) => {
  if (!context.parentURL?.endsWith('.ts')) return next(specifier, context)
  if (specifier === 'vitest' || specifier === 'fast-check')
    return next(new URL(`${specifier}.mjs`, import.meta.url).href, context)
  if (!/^[.#]/.test(specifier)) return next(specifier, context)
  const url = builtUrlOf(new URL(specifier.replace('#support', `${ROOT}test/support`), context.parentURL).href)
  return next(existsSync(new URL(url)) ? url : url.replace(/\.js$/, '.ts'), context)
}

const compile = (url, source) => {
  const { code, errors } = transformSync(fileURLToPath(url), source, { lang: 'ts', target: 'esnext' })
  if (errors.length > 0) throw errors[0]
  return { format: 'module', source: code, shortCircuit: true }
}

/**
 * Returns the cases that these test files have for a seed. `run` resolves with the error of a case, if it fails.
 * @param instrumented Stryker's sources, which replace their built files
 */
export const loadCases = async (testFiles, instrumented, seed) => {
  const sources = new Map(instrumented.map(({ name, content }) => [builtUrlOf(new URL(name, ROOT).href), content]))
  const load = (url, context, next) => {
    const source = url.endsWith('.ts') ? readFileSync(new URL(url), 'utf8') : sources.get(url)
    return source === undefined ? next(url, context) : compile(url, source)
  }
  registerHooks({ resolve, load })
  const cases = []
  for (const file of testFiles) {
    await import(new URL(file, ROOT))
    for (const [number, { property, numRuns }] of collected.splice(0).entries())
      for (let index = 0; index < numRuns; index++) {
        const run = async () => {
          const result = await fc.check(property, { seed, path: String(index), numRuns: 1, endOnFailure: true })
          return result.failed ? String(result.errorInstance) : undefined
        }
        cases.push({ file, property: `${basename(file)} #${number + 1}`, index, run })
      }
  }
  return cases
}
