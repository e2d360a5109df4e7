/** The package at the top of the repository is `sojourn`, which `npm pack` and `npm install git+…` build. */
import { existsSync, readFileSync } from 'node:fs'
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { runSnippet, snippetsOf } from '#support/pages/snippets.js'
import type { Manifest } from '#support/processes/packages.js'
import { output } from '#support/processes/program.js'
import { filesBelow, ROOT } from '#support/sources.js'

const INSTALLING_MS = 600_000
/** Needs the registry, and a git history to install from. */
const isInstalling = process.env.SOJOURN_PACKAGES === 'registry' && existsSync(join(ROOT, '.git'))

const read = (path: string): Manifest => JSON.parse(readFileSync(join(ROOT, path), 'utf8'))
const top = read('package.json')
const published = read('packages/sojourn/package.json')

describe('[PACK-6] the package at the top of the repository', () => {
  it("the repository's root package has the same entry points as `sojourn`", () => {
    const moved = JSON.parse(JSON.stringify(published.exports).replaceAll('"./dist/', '"./lib/sojourn/dist/'))
    expect(top.exports).toEqual(moved)
    expect([top.name, top.version, top.peerDependencies]).toEqual([
      published.name,
      published.version,
      published.peerDependencies,
    ])
  })

  it("the repository's root package has the dependencies of all packages that it bundles", () => {
    const needed = new Map<string, string>()
    const visit = (name: string): void => {
      for (const [other, range] of Object.entries(read(`packages/${name}/package.json`).dependencies ?? {}))
        if (other.startsWith('@sojourn/')) visit(other.slice('@sojourn/'.length))
        else needed.set(other, range)
    }
    visit('sojourn')
    expect(top.dependencies).toEqual(Object.fromEntries(needed))
  })

  it("the repository's root package supports the same Node.js versions as all other packages", () => {
    const engines = ['package.json', 'demo/package.json', ...filesBelow('packages', 'package.json')].map(
      (path) => (read(path) as Manifest & { engines: { node: string } }).engines.node,
    )
    // The first versions with `require` of ES modules.
    expect([...new Set(engines)]).toEqual(['^20.19.0 || >=22.12.0'])
  })

  it.runIf(isInstalling)(
    "the README's app runs after the README's installation steps",
    async () => {
      const clone = join(await mkdtemp(join(tmpdir(), 'sojourn-steps-')), 'clone')
      await output('git', ['clone', '--quiet', ROOT, clone])
      const steps = /^npm ci\nnpm pack .*?(?=^```)/ms.exec(readFileSync(join(ROOT, 'README.md'), 'utf8'))![0]
      await output('sh', ['-ec', steps], { cwd: clone })
      await output(process.execPath, [join(ROOT, 'tools/suite/dist/readme-app.js'), '../shop'], { cwd: clone })
      await rm(join(clone, '..'), { recursive: true })
    },
    INSTALLING_MS,
  )

  it('packing a clone fails without `npm ci`, because the package would be empty', async () => {
    const clone = await mkdtemp(join(tmpdir(), 'sojourn-bare-'))
    for (const path of ['package.json', 'tools/release'])
      await cp(join(ROOT, path), join(clone, path), { recursive: true })
    await expect(output('npm', ['pack', '--offline'], { cwd: clone })).rejects.toThrow(/Run `npm ci` first/)
    await rm(clone, { recursive: true })
  })

  it.runIf(isInstalling)(
    "the README's app runs with Sojourn installed from a git URL",
    async () => {
      const project = await mkdtemp(join(tmpdir(), 'sojourn-git-'))
      await writeFile(join(project, 'package.json'), '{ "private": true }\n')
      await output('npm', ['install', `git+file://${ROOT}`, 'express', 'express-session'], { cwd: project })
      const app = snippetsOf(readFileSync(join(ROOT, 'README.md'), 'utf8')).find(({ code }) =>
        code.includes('app.listen('),
      )!
      const modules = join(project, 'node_modules')
      await using running = await runSnippet(app, { modules, file: 'app.mjs' })
      const response = await fetch(`http://localhost:${await running.port(3000)}`)
      expect(await response.json()).toEqual({ views: 1 })
      const required = 'process.stdout.write(typeof require("sojourn").openReplica)'
      expect(await output(process.execPath, ['--eval', required], { cwd: project })).toBe('function')
      await rm(project, { recursive: true })
    },
    INSTALLING_MS,
  )
})
