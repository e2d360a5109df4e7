/**
 * Copies the published packages to `lib`, where the package at the top of this repository finds them. So `npm install
 * git+…` gives the same as `npm install sojourn`. npm also runs it after each install in a clone.
 */
import { execFileSync } from 'node:child_process'
import { cpSync, existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isStaleOutput } from './stale-output.mjs'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const inRoot = (...path) => join(ROOT, ...path)
const TSC = inRoot('node_modules/typescript/bin/tsc')
const run = (...args) => execFileSync(process.execPath, args, { cwd: ROOT, stdio: ['ignore', 2, 2] })

const manifestOf = (folder) => JSON.parse(readFileSync(inRoot('packages', folder, 'package.json'), 'utf8'))

/** The package `sojourn` and all of our packages that it needs. */
const neededBy = (name, found = new Set()) => {
  if (found.has(name)) return found
  found.add(name)
  const { dependencies = {} } = manifestOf(name)
  for (const other of Object.keys(dependencies)) if (other.startsWith('@sojourn/')) neededBy(other.slice(9), found)
  return found
}

if (!existsSync(TSC) && process.env.npm_command === 'pack') {
  console.error('Sojourn is not built, so the package would be empty. Run `npm ci` first.')
  process.exit(1)
}

// An install without development dependencies has no compiler and needs none.
if (existsSync(TSC)) {
  run('tools/release/build.mjs', 'packages/sojourn')
  rmSync(inRoot('lib'), { recursive: true, force: true })
  for (const name of neededBy('sojourn')) {
    const place = name === 'sojourn' ? inRoot('lib/sojourn') : inRoot('lib/node_modules/@sojourn', name)
    for (const part of readdirSync(inRoot('packages', name)))
      if (['bin', 'dist', 'package.json'].includes(part))
        cpSync(inRoot('packages', name, part), join(place, part), {
          recursive: true,
          filter: (path) => !/\.(map|tsbuildinfo)$/.test(path) && !isStaleOutput(inRoot('packages', name), path),
        })
  }
}
