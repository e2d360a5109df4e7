/** Only `sojourn` is published. We do not hold that name on npm, so nothing may fetch it from there (ADR 112). */
import { readdirSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { manifestOf } from '#support/processes/packages.js'
import { filesBelow, ROOT, readSource, sourceFiles } from '#support/sources.js'
import { shippedWorkspaces } from '../../../tools/release/library.mjs'

const top = manifestOf('.')
const workspaces = shippedWorkspaces()
const FOLDERS = ['.ci', '.github', 'bench', 'demo', 'deploy', 'docs', 'examples', 'packages', 'test', 'tools']
const files = [...readdirSync(ROOT), ...FOLDERS.flatMap((folder) => filesBelow(folder, ''))]
const manifests = files.filter((path) => path.endsWith('package.json')).map((path) => manifestOf(`${path}/..`))

describe('[PACK-2] the published manifest', () => {
  it('the top manifest is the only one that is called sojourn, and the only one that can be published', () => {
    expect(manifests.filter(({ name }) => name === 'sojourn')).toEqual([top])
    expect(manifests.filter((manifest) => manifest.name && !manifest.private)).toEqual([top])
  })

  it('the package has the entry points and the version that a clone has', () => {
    const inLib = (name: string) =>
      JSON.parse(JSON.stringify(workspaces.get(name)!.exports).replaceAll('"./dist/', `"./lib/${name}/dist/`))
    // Compared as text, because the first condition that fits wins.
    expect(JSON.stringify(top.exports, null, 1)).toBe(JSON.stringify(inLib('sojourn'), null, 1))
    expect([...workspaces.values()].filter(({ version }) => version !== top.version)).toEqual([])
  })

  it.each(['dependencies', 'peerDependencies', 'peerDependenciesMeta'] as const)(
    'the package has the %s of all workspaces in it',
    (field) => {
      const needed = [...workspaces.values()].flatMap((manifest) => Object.entries(manifest[field] ?? {}))
      expect(top[field]).toEqual(Object.fromEntries(needed.filter(([name]) => !name.startsWith('@sojourn/'))))
    },
  )
})

const RUNNER = /(?:p?npx|bunx|(?:npm|bun) x|npm exec|(?:pnpm|yarn) dlx)(?: +-\S+)*[ =]/
const INSTALLER = /(?:p?npm|yarn|bun|deno)(?: global| -g)? (?:i|install|add)(?: +[\w@./=^:-]+)* /
const NAME = /(?:@sojourn\/|sojourn(?![\w-]|@file:))/
const FETCHES = new RegExp(`\\b(?:${RUNNER.source}|${INSTALLER.source}|npm:)${NAME.source}`)

describe('[PACK-7] the name on the registry', () => {
  it.each([
    ['npx sojourn status', true],
    ['npx --yes sojourn@latest', true],
    ['pnpm dlx sojourn', true],
    ['npm i -g express sojourn', true],
    ['npm install @sojourn/cli', true],
    ["import 'npm:sojourn/fetch'", true],
    ['npm install ../sojourn-0.1.0.tgz express', false],
    ['yarn add sojourn@file:../sojourn-0.1.0.tgz', false],
    ['./node_modules/.bin/sojourn status', false],
  ])('the check knows if `%s` fetches the name: %s', (command, fetches) => {
    expect(FETCHES.test(command)).toBe(fetches)
  })

  it('no page, script or message has a command that fetches the name', () => {
    const texts = files.filter((path) => /\.(md|[cm]?[jt]sx?|json|ya?ml|sh|html)$|Dockerfile$|^\.ci\//.test(path))
    const strays = texts.filter((path) => !import.meta.url.endsWith(path) && FETCHES.test(readSource(path).text))
    expect(strays).toEqual([])
  })

  it('no message or description of an option names a private package, which users do not have', () => {
    const inText = /^(?!\s*(?:\/\/|\/?\*)).* @sojourn\//m
    const sources = sourceFiles().filter((path) => path.includes('/src/'))
    expect(sources.filter((path) => inText.test(readSource(path).text))).toEqual([])
  })

  it('every example depends on the tarball inside its folder, so that `npm ci` works in a deploy', () => {
    const sources = manifests.flatMap(({ dependencies }) => dependencies?.sojourn ?? [])
    expect(sources).toEqual(filesBelow('examples', 'package.json').map(() => `file:sojourn-${top.version}.tgz`))
  })
})
