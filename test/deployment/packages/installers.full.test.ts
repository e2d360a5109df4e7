/** The README's app runs after each way to install Sojourn. Most tests need SOJOURN_PACKAGES=registry. */
import { existsSync } from 'node:fs'
import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { install } from '#support/installs/frameworks.js'
import { expectReadmeApp, QUIET } from '#support/pages/readme-app.js'
import { pack } from '#support/processes/packages.js'
import { output } from '#support/processes/program.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { ROOT, readSource } from '#support/sources.js'

const INSTALLING = { timeout: 600_000 }
const hasRegistry = process.env.SOJOURN_PACKAGES === 'registry'
const tools =
  hasRegistry && (await install('installers', { pnpm: '12.31.0', '@yarnpkg/cli-dist': '4.19.0', bun: '1.5.0' }))
const tool = (name: string): string => `${tools}/node_modules/.bin/${name}`

let place: string
beforeAll(async () => {
  place = await mkdtemp(join(tmpdir(), 'sojourn-installers-'))
})
afterAll(() => rm(place, { recursive: true }), INSTALLING.timeout)

const emptyProject = async (): Promise<string> => {
  const project = await mkdtemp(join(place, 'project-'))
  await writeFile(join(project, 'package.json'), '{ "private": true }\n')
  return project
}

describe.runIf(tools)('the tarball', INSTALLING, () => {
  let tarball: string
  beforeAll(async () => {
    tarball = await pack(place)
  }, INSTALLING.timeout)

  /** Copies the tarball into a project, and returns its path as the manual writes it. */
  const copiedInto = async (project: string): Promise<string> => {
    await cp(tarball, join(project, basename(tarball)))
    return `./${basename(tarball)}`
  }

  const expectApp = async (project: string, runtime = [process.execPath]): Promise<void> => {
    await using database = (await hasPostgres()) ? await PostgresServer.start() : undefined
    await expectReadmeApp(runtime, database?.url, project)
  }

  it("npm installs it for a copied example, and the README's app runs there", async () => {
    const cwd = join(place, 'example')
    await cp(join(ROOT, 'examples/production'), cwd, { recursive: true })
    await copiedInto(cwd)
    await output('npm', ['install'], { cwd })
    await expectApp(cwd)
    expect(await output('./node_modules/.bin/sojourn', ['--help'], { cwd })).toContain('status')
  })

  it("the README's app runs with pnpm", async () => {
    const cwd = await emptyProject()
    const builds = ['--allow-build=classic-level', '--allow-build=msgpackr-extract']
    await output(tool('pnpm'), ['add', ...builds, await copiedInto(cwd), 'express', 'pg'], { cwd })
    await expectApp(cwd)
  })

  it.each(['pnp', 'node-modules'])("the README's app runs with Yarn and its linker %s", async (nodeLinker) => {
    const cwd = await emptyProject()
    const npmRegistryServer = await output('npm', ['config', 'get', 'registry'])
    const settings = { nodeLinker, npmRegistryServer, enableTelemetry: false, globalFolder: join(place, 'yarn') }
    // Without the fallback, Sojourn finds only the drivers that it declares, as it does in a monorepo.
    await writeFile(join(cwd, '.yarnrc.yml'), JSON.stringify({ ...settings, pnpFallbackMode: 'none' }))
    await writeFile(join(cwd, 'yarn.lock'), '')
    await output(tool('yarn'), ['add', `sojourn@file:${await copiedInto(cwd)}`, 'express', 'pg'], { cwd })
    await expectApp(cwd, [tool('yarn'), 'node'])
    expect(await output(tool('yarn'), ['sojourn', '--help'], { cwd })).toContain('status')
    expect(await output(tool('yarn'), ['node', '--print', 'typeof require("sojourn").connect'], { cwd })).toBe(
      'function',
    )
  })

  it("the README's app runs with Bun", async () => {
    const cwd = await emptyProject()
    await output(tool('bun'), ['add', await copiedInto(cwd), 'express', 'pg'], { cwd, env: QUIET })
    await expectApp(cwd, [tool('bun'), 'run', '--no-install'])
  })
})

describe.runIf(hasRegistry && existsSync(join(ROOT, '.git')))('the last commit', INSTALLING, () => {
  it("the README's app runs after the README's installation steps, and `npm ci` works in a clone of it", async () => {
    const clone = join(await mkdtemp(join(place, 'steps-')), 'clone')
    await output('git', ['clone', '--quiet', ROOT, clone])
    const [steps] = /^npm ci\nmkdir .*?(?=^```)/ms.exec(readSource('README.md').text)!
    const printed = await output('sh', ['-ec', `exec 2>&1\n${steps}`], { cwd: clone })
    expect(printed).not.toMatch(/EBADENGINE|npm warn.*(sojourn|docsify)@/)
    expect(printed.split('\n').length, printed).toBeLessThan(60)
    const [shop, deployed] = [join(clone, '../shop'), await mkdtemp(join(place, 'deployed-'))]
    const commit = 'git -c user.name=ada -c user.email=ada@example.net commit -qm shop'
    await output('sh', ['-ec', `git init -q; echo node_modules > .gitignore; git add .; ${commit}`], { cwd: shop })
    await output('git', ['clone', '--quiet', shop, deployed])
    // With an empty cache, as on another machine.
    await output('npm', ['ci', '--cache', join(place, 'cache')], { cwd: deployed })
    await expectReadmeApp([process.execPath], undefined, deployed)
  })

  it("the README's app runs with Sojourn installed from a git URL", async () => {
    const cwd = await emptyProject()
    await output('npm', ['install', `git+file://${ROOT}`, 'express'], { cwd })
    await expectReadmeApp([process.execPath], undefined, cwd)
    expect(await output(process.execPath, ['--print', 'typeof require("sojourn").connect'], { cwd })).toBe('function')
  })
})

it('[PACK-1] packing a clone fails without `npm ci`, because the package would be empty', async () => {
  const clone = join(place, 'bare')
  for (const path of ['package.json', 'tools/release'])
    await cp(join(ROOT, path), join(clone, path), { recursive: true })
  await expect(output('npm', ['pack', '--offline'], { cwd: clone })).rejects.toThrow(/Run `npm ci` first/)
})
