/**
 * `npm run release`: raises the version of all packages according to the changesets, updates the files that name it,
 * and moves the changesets' texts to CHANGELOG.md.
 */
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { noteOf, released } from './changelog.mjs'
import { publicFacts } from './public-names.mjs'
import { filesWithVersion, withVersion } from './version-mentions.mjs'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const inRoot = (path) => join(ROOT, path)
const run = (command, ...args) => execFileSync(command, args, { cwd: ROOT, stdio: 'inherit' })

const changesets = readdirSync(inRoot('.changeset')).filter((name) => name.endsWith('.md') && name !== 'README.md')
if (changesets.length === 0) {
  console.error('There is no changeset, so there is nothing to release. Write one: npx changeset')
  process.exit(1)
}
const notes = changesets.sort().map((name) => noteOf(readFileSync(inRoot(`.changeset/${name}`), 'utf8')))
run('npx', 'changeset', 'version')
const { version } = JSON.parse(readFileSync(inRoot('packages/core/package.json'), 'utf8'))
const changelog = readFileSync(inRoot('CHANGELOG.md'), 'utf8')
writeFileSync(inRoot('CHANGELOG.md'), released(changelog, notes, version))
// The package at the top is also called `sojourn`, but is not a workspace.
const top = inRoot('package.json')
writeFileSync(top, readFileSync(top, 'utf8').replace(/"version": "[^"]*"/, `"version": "${version}"`))
for (const file of filesWithVersion(ROOT)) writeFileSync(file, withVersion(readFileSync(file, 'utf8'), version))
run('npm', 'run', '--silent', 'build')
writeFileSync(inRoot('test/repository/architecture/public-names.txt'), `${publicFacts(ROOT).join('\n')}\n`)
run('npm', 'install', '--package-lock-only', '--ignore-scripts', '--no-audit', '--no-fund')
console.log(`${version}: read CHANGELOG.md and the difference, commit, and publish with: npx changeset publish`)
