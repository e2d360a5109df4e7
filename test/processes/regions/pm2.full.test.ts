/** PM2 in cluster mode. Its licence keeps it out of our dependencies, so the test installs it. */

import { execFile } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { expectFrozenWorkerDelaysNobody, writeCallerApp } from '#support/adapters/callers.js'
import { startLoad, Visitor } from '#support/adapters/workers.js'
import { freePort } from '#support/free-port.js'
import { copyExample, countingShop } from '#support/pages/example-shops.js'
import { emptyDirectory, snippetsOfPage } from '#support/pages/snippets.js'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { until } from '#support/until.js'

const run = promisify(execFile)
const HOOKS = fileURLToPath(new URL('../../support/adapters/worker-hooks.mjs', import.meta.url))

let tools = ''
/** False without a registry. */
let isInstalled = false
beforeAll(async () => {
  tools = await mkdtemp(join(tmpdir(), 'sojourn-pm2-'))
  const installing = run('npm', ['install', '--prefix', tools, '--ignore-scripts', '--no-audit', '--no-fund', 'pm2@7'])
  isInstalled = await installing.then(
    () => true,
    () => false,
  )
})
afterAll(() => rm(tools, { recursive: true, force: true }))

const NEEDS_REGISTRY = 'PM2 cannot be installed without a registry'

/** Returns the command, and the address at which the apps that it starts will listen. */
const pm2In = async (directory: string) => {
  const port = await freePort()
  const env = {
    ...BARE_ENV,
    PM2_HOME: join(directory, 'pm2'),
    // It would ask the network for newer versions.
    PM2_DISCRETE_MODE: 'true',
    PM2_DISABLE_VERSION_CHECK: 'true',
    SOJOURN_SECRET: 'the secret of the region in this test',
    COOKIE_SECRET: 'a secret of the tests, at length',
    TEST_PORT: String(port),
    SOJOURN_ADMIN_PORT: String(await freePort()),
  }
  const pm2 = (...args: string[]) => run(join(tools, 'node_modules/.bin/pm2'), args, { cwd: directory, env })
  onTestFinished(async () => {
    await pm2('kill')
    await rm(directory, { recursive: true, force: true })
  })
  return { pm2, url: `http://localhost:${port}` }
}

/** Starts an app with four workers, and returns the address of its page at `path`, and the command. */
const start = async (directory: string, app: string, path = '') => {
  const { pm2, url: origin } = await pm2In(directory)
  const url = origin + path
  // The machine may be busy for longer than PM2 waits by default.
  const timeouts = ['--kill-timeout', '60000', '--listen-timeout', '60000']
  await pm2('start', app, '--name', 'app', '-i', '4', ...timeouts, '--node-args', `--import ${HOOKS}`)
  const pids = new Set<number>()
  const visitor = new Visitor()
  await until(async () => {
    await visitor.ask(url).then(
      ({ pid }) => pids.add(pid),
      () => {},
    )
    return pids.size === 4
  }, 'four workers')
  return { pm2, url, visitor, pids }
}

describe('PM2 in cluster mode', () => {
  it("[PROC-1] PM2 runs the manual's app in cluster mode, and the app counts every view", async ({ skip }) => {
    skip(!isInstalled, NEEDS_REGISTRY)
    const directory = await emptyDirectory()
    const app = snippetsOfPage('README.md').find(({ mark }) => mark === 'run: app')!.code
    await writeFile(join(directory, 'app.mjs'), app)
    const { url, visitor } = await start(directory, 'app.mjs')
    const before = visitor.views
    await Promise.all(Array.from({ length: 20 }, () => visitor.ask(url)))
    expect((await visitor.ask(url)).body).toEqual({ views: before + 21 })
    expect(visitor.sessions).toBe(1)
  })

  it('[README-1] with a server as the owner, a frozen worker delays no other one', async ({ skip }) => {
    skip(!isInstalled, NEEDS_REGISTRY)
    const directory = await emptyDirectory()
    await writeCallerApp(directory)
    // Only the workers get the hooks, which would also move the ports of the server.
    await writeFile(join(directory, 'app.mjs'), `import ${JSON.stringify(HOOKS)}\n`, { flag: 'a' })
    const { pm2, url } = await pm2In(directory)
    await pm2('start', 'ecosystem.config.cjs')
    await expectFrozenWorkerDelaysNobody(url, 4)
  })

  it('[PROC-2] PM2 reloads an app that closes its server, without a failed request', async ({ skip }) => {
    skip(!isInstalled, NEEDS_REGISTRY)
    const directory = await emptyDirectory()
    await copyExample('express', directory)
    await writeFile(join(directory, 'app.mjs'), countingShop())
    const { pm2, url, pids } = await start(directory, 'app.mjs', '/views')
    const { visitors, answers, stop } = startLoad(url, 6)
    await until(() => answers.length > 50, 'the load')
    await pm2('reload', 'app')
    const isNew = ({ pid }: { pid: number }) => !pids.has(pid)
    await until(
      () => new Set(answers.filter(isNew).map(({ pid }) => pid)).size === 4,
      () =>
        `answers of all new workers: ${[...new Set(answers.map(({ pid }) => pid))]} after ${[...pids]}, ${answers.length}`,
    )
    expect(await stop()).toBe(0)
    expect(answers.filter(({ status }) => status !== 200)).toEqual([])
    // Each answered request was counted, by old and new workers.
    expect(visitors.reduce((sum, { views }) => sum + views, 0)).toBe(answers.length)
    expect(new Set(visitors.map(({ sessions }) => sessions))).toEqual(new Set([1]))
  })
})
