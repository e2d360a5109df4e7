/**
 * Raises the version of all packages according to the changesets, and that of sojourn in the examples and pages, and moves the
 * changesets' texts to CHANGELOG.md.
 */
import { execFileSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { noteOf, released } from './changelog.mjs'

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
const folders = readdirSync(inRoot('examples'), { withFileTypes: true }).filter((entry) => entry.isDirectory())
for (const { name } of folders) {
  const manifest = inRoot(`examples/${name}/package.json`)
  writeFileSync(manifest, readFileSync(manifest, 'utf8').replace(/"sojourn": "[^"]*"/, `"sojourn": "^${version}"`))
}
for (const page of ['README.md', 'docs/getting-started.md', '.github/workflows/push.yml'].map(inRoot))
  writeFileSync(page, readFileSync(page, 'utf8').replace(/sojourn-[\w.-]+\.tgz/g, `sojourn-${version}.tgz`))
run('npm', 'install', '--package-lock-only', '--ignore-scripts', '--no-audit', '--no-fund')
console.log(`${version}: read CHANGELOG.md and the difference, commit, and publish with: npx changeset publish`)
