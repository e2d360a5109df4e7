/** Apps whose framework must be installed and built. They get the package of this checkout as npm publishes it. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cp, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { listenForClients } from '@sojourn/gateway'
import type { Replica } from '@sojourn/replica'
import { afterAll, describe, inject, it } from 'vitest'
import { type Files, writeFiles } from '../files.js'
import { freePort } from '../free-port.js'
import { appDependencies, installBesideSojourn, NPM, type Versions } from '../installs/frameworks.js'
import { madeOnce } from '../installs/made-once.js'
import { outputOf } from '../processes/child-output.js'
import { ourTarball, unpack } from '../processes/packages.js'
import { output, run } from '../processes/program.js'
import { ANYBODY } from '../regions/entry-point.js'
import { ROOT } from '../sources.js'
import { until } from '../until.js'
import { describeFramework, type StartApp } from './contract.js'
import { describeEndings, type Endings } from './endings.js'

/** Returns a node_modules with the content of our tarball. */
export const ourModules = async (): Promise<string> => {
  const project = await madeOnce(join(inject('scratch'), 'ours'), async (place) => unpack(await ourTarball(), place))
  return join(project, 'node_modules')
}

/** Makes a project that has only these packages and Sojourn. Returns undefined if the registry cannot be reached. */
export const emptyProject = async (name: string, dependencies: Versions): Promise<string | undefined> => {
  const installed = await installBesideSojourn(name, dependencies)
  if (installed === undefined) return undefined
  const project = await mkdtemp(join(tmpdir(), `sojourn-${name}-`))
  afterAll(() => rm(project, { recursive: true }))
  // Hard links are much faster than copies. Not every `cp` makes them.
  for (const modules of [join(installed, 'node_modules'), await ourModules()])
    if ((await run('cp', ['-al', modules, project])).code !== 0) await output('cp', ['-R', modules, project])
  return project
}

/**
 * Makes a project of a folder, with these versions in place of the ranges in its package.json, and builds it. It takes
 * longer than a hook may.
 * @returns its place, or undefined if the registry cannot be reached
 */
export const buildProject = async (
  folder: string,
  versions: Versions,
  files: Files = {},
): Promise<string | undefined> => {
  const project = await emptyProject(basename(folder), appDependencies(folder, versions))
  if (project === undefined) return undefined
  await cp(join(ROOT, folder), project, { recursive: true })
  await cp(join(ROOT, 'test/support/apps/routes.mjs'), join(project, 'routes.mjs'))
  await writeFiles(project, files)
  await output('npm', ['run', 'build', '--if-present'], { cwd: project, env: NPM })
  return project
}

/** Runs the script `start` of a project, which listens on PORT. */
export const startProject = async (project: string, more: NodeJS.ProcessEnv = {}) => {
  const port = await freePort()
  // Astro serves no pages if it finds VITEST.
  const env = { ...process.env, VITEST: undefined, ...NPM, HOST: '127.0.0.1', PORT: String(port), ...more }
  // In a group of its own, because npm and frameworks start further processes.
  const child = spawn('npm', ['start'], { cwd: project, env, detached: true, stdio: ['ignore', 'pipe', 'pipe'] })
  const said = outputOf(child)
  const address = `http://localhost:${port}`
  const isUp = () => {
    if (child.exitCode !== null) throw new Error(`the app ended`)
    return fetch(address).then(
      () => true,
      () => false,
    )
  }
  const stop = async () => {
    const ended = child.exitCode === null ? once(child, 'close') : undefined
    if (ended) process.kill(-child.pid!, 'SIGKILL')
    await ended
  }
  await until(isUp, 'the app to listen').catch(async (error: Error) => {
    await stop()
    throw new Error(`${error.message}: ${said.stdout}${(await said.ended).stderr}`)
  })
  return { url: address, stop }
}

interface ProjectOptions {
  readonly files?: Files
  /** For an app that answers with `respondTo`: the outcomes in which its framework differs. */
  readonly endings?: Endings
  /** True if the adapter does not renew cookies. */
  readonly hasLastingCookies?: boolean
}

/**
 * Tests the contracts of frameworks with an app of `test/support/apps`, which reaches the test's region at SOJOURN_URL.
 * @param versions those of the framework
 * @returns a function that starts the app, or undefined if the registry cannot be reached
 */
export const describeProject = async (
  name: string,
  folder: string,
  versions: Versions,
  { files, endings, hasLastingCookies }: ProjectOptions = {},
): Promise<StartApp | undefined> => {
  const project = await buildProject(`test/support/apps/${folder}`, versions, files)
  if (project === undefined) {
    describe.skip(name, () => it('the framework passes the contract tests of session middleware', () => {}))
    return undefined
  }
  const start: StartApp = async (sessions) => {
    const listener = await listenForClients({ replica: sessions as Replica, tokens: ANYBODY, listen: { port: 0 } })
    const app = await startProject(project, { SOJOURN_URL: `ws://127.0.0.1:${listener.address.port}` })
    return {
      url: app.url,
      async stop() {
        await app.stop()
        await listener.close()
      },
    }
  }
  describeFramework(name, start, hasLastingCookies)
  if (endings) describeEndings(name, start, endings)
  return start
}
