/**
 * Compiles packages, with the types of their options and the version in them.
 * @example node tools/release/build.mjs packages/cli demo
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const TSC = join(ROOT, 'node_modules/typescript/bin/tsc')

/** The first build reports an error for each use of the missing types. */
const MAX_OUTPUT_BYTES = 2 ** 26

const compile = (...flags) => {
  const options = ['-b', ...flags, ...(process.stdout.isTTY ? ['--pretty'] : []), ...process.argv.slice(2)]
  return spawnSync(process.execPath, [TSC, ...options], { cwd: ROOT, encoding: 'utf8', maxBuffer: MAX_OUTPUT_BYTES })
}

/** Writes missing or outdated types. @returns true if there were any */
const writeTypes = async () => {
  const { optionTypes } = await import('./option-types.mjs')
  const stale = [...optionTypes()].filter(([path, text]) => {
    const file = join(ROOT, path)
    return !existsSync(file) || readFileSync(file, 'utf8') !== text
  })
  for (const [path, text] of stale) writeFileSync(join(ROOT, path), text)
  return stale.length > 0
}

// Declarations of options compile to JavaScript, with errors, even without the types that are generated from them.
// A fresh clone has none of those types, so checking would only take time.
const isFresh = !existsSync(join(ROOT, 'packages/core/src/api/options.generated.ts'))
let compiled = isFresh ? compile('--noCheck') : compile()
const isStale = await writeTypes().catch((error) => {
  if (compiled.status === 0) throw error
  return false
})
if (isStale) compiled = compile()
process.stdout.write(compiled.stdout + compiled.stderr)
if (compiled.status !== 0) process.exit(1)
await import('./stamp.mjs')
const targets = process.argv.slice(2)
if (targets.length === 0 || targets.some((target) => /sojourn\/?$/.test(target))) await import('./commonjs.mjs')
// A build of single packages leaves out the web pages, unless one of them serves the pages.
if (targets.length === 0 || targets.some((target) => /(console|web|server|cli|sojourn|demo)\/?$/.test(target)))
  await import('./pages.mjs')
