/**
 * Grows the example app from one process to two regions, in real processes behind a load balancer. It splits and moves
 * as "Move or split a region" in docs/operations/databases.md describes.
 */

import { spawn } from 'node:child_process'
import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { settleMove } from '@sojourn/region'
import { expect, it, onTestFinished } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { freePort } from '#support/free-port.js'
import { copyExample, countingShop } from '#support/pages/example-shops.js'
import { emptyDirectory } from '#support/pages/snippets.js'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { outputOf, withoutNotice } from '#support/processes/child-output.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { until } from '#support/until.js'

const OPENING = /^.*openRegion\(.*\n/m
const STEPS = [
  // One process.
  `const options = { region: 'eu', location: './data/eu', secret: process.env.SOJOURN_SECRET }
const sessions = await openRegion(options)
`,
  // More shards.
  `const sessions = await openRegion({ ...options, shards: 4 })
`,
  // PostgreSQL.
  `const database = { ...options, location: process.env.DATABASE_URL, shards: 16 }
const sessions = await openRegion({ ...database, movedFrom: './data/eu' })
`,
  // Two regions.
  `const links = {
  eu: { listen: { port: 7101 }, peers: { us: 'ws://127.0.0.1:7102' } },
  us: { listen: { port: 7102 }, peers: { eu: 'ws://127.0.0.1:7101' } },
}
const region = process.env.REGION ?? 'eu'
const sessions = await openRegion({ ...database, region, ...links[region] })
`,
]

/** The example app, extended with routes for users and for the region's status. */
const APP = `${countingShop()}
app.post('/login/:user', ({ session, params }, res) => res.json(Object.assign(session, params).user))
app.get('/user', ({ session }, res) => res.json(session.user ?? null))
app.post('/end/:user', async ({ params }, res) => res.json((await sessions.endSubject(params.user)).ended))
app.get('/status', (req, res) => res.json(sessions.status()))
`

/** A step replaces the line with `openRegion`, so the other lines of earlier steps stay. */
const appAt = (step: number): string =>
  STEPS.slice(0, step + 1).reduce((app, lines) => app.replace(OPENING, () => lines), APP)

interface Worker {
  readonly url: string
  /** Stops the worker, and resolves with its stderr. */
  stop(): Promise<string>
}

const startWorker = async (cwd: string, env: NodeJS.ProcessEnv): Promise<Worker> => {
  const child = spawn(process.execPath, ['app.mjs'], { cwd, env: { ...BARE_ENV, PORT: '0', ...env } })
  const output = outputOf(child)
  onTestFinished(() => void child.kill('SIGKILL'))
  const [url] = await until(async () => {
    if (child.exitCode !== null) throw new Error((await output.ended).stderr)
    return /http:\S+(?=\n)/.exec(output.stdout)
  }, 'the app to listen')
  return {
    url,
    async stop() {
      child.kill('SIGTERM')
      const { code, stderr } = await output.ended
      expect(code, stderr).toBe(0)
      return withoutNotice(stderr)
    },
  }
}

const PAUSE_MS = 20

/** Sends one user's requests to the workers in rotation. Each request must succeed and increment the view count. */
const keepVisiting = (browser: Browser, workers: readonly Worker[]) => {
  let isOver = false
  let views = 0
  let request: Promise<unknown> = Promise.resolve()
  const visiting = (async () => {
    while (!isOver) {
      request = browser.json('GET', `${workers[views % workers.length]!.url}/views`)
      expect(await request).toMatchObject({ views: ++views })
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS))
    }
    return views
  })()
  visiting.catch(() => {})
  return {
    answered: () => request,
    stop() {
      isOver = true
      return visiting
    },
  }
}

const ask = (worker: Worker, path: string, browser = new Browser(), method = 'GET') =>
  browser.json(method, worker.url + path)

it.skipIf(!(await hasPostgres()))(
  '[README-1] a user stays logged in while the example app is scaled from one process to two regions',
  async () => {
    await using postgres = await PostgresServer.start()
    const directory = await emptyDirectory()
    onTestFinished(() => rm(directory, { recursive: true, force: true, maxRetries: 5 }))
    await copyExample('express', directory)
    const ports: Record<string, number> = { 7101: await freePort(), 7102: await freePort() }
    const save = (step: number) =>
      writeFile(
        join(directory, 'app.mjs'),
        appAt(step).replace(/710[12]/g, (port) => String(ports[port])),
      )
    const env = { SOJOURN_SECRET: 'a secret of the tests, at length', DATABASE_URL: postgres.url }

    await save(0)
    const workers = [await startWorker(directory, env)]
    const [ada, bob, eve] = [new Browser(), new Browser(), new Browser()]
    for (const [name, browser] of Object.entries({ ada, bob, eve }))
      await ask(workers[0]!, `/login/${name}`, browser, 'POST')
    await eve.copy().request('POST', `${workers[0]!.url}/logout`)
    const visits = keepVisiting(ada, workers)
    workers.push(await startWorker(directory, env))

    let printed = ''
    const restartAt = async (step: number, shards: number) => {
      await save(step)
      for (const _ of [...workers]) {
        const leaving = workers.shift()!
        await visits.answered()
        printed += await leaving.stop()
        workers.push(await startWorker(directory, env))
      }
      for (const worker of workers)
        await until(async () => {
          const status = await ask(worker, '/status')
          if (status.move?.keptUntil) await settleMove(postgres.url, 'release')
          return status.shards.length === shards && (status.move?.state ?? 'done') === 'done'
        }, `${shards} shards`)
    }
    await restartAt(1, 4)
    await restartAt(2, 16)
    await rm(join(directory, 'data'), { recursive: true })
    await restartAt(3, 16)
    const views = await visits.stop()

    const us = await startWorker(directory, { ...env, REGION: 'us', DATABASE_URL: `${postgres.url}?prefix=us_` })
    await until(
      async () => (await ask(us, '/user', ada.copy())) && (await ask(us, '/user', bob.copy())),
      'the sessions',
    )
    for (const worker of workers) printed += await worker.stop()
    expect(await Promise.all([ada, bob, eve].map((browser) => ask(us, '/user', browser)))).toEqual(['ada', 'bob', null])
    expect(await ask(us, '/views', ada)).toMatchObject({ views: views + 1 })
    expect(await ask(us, '/end/bob', undefined, 'POST')).toBe(1)
    expect(await ask(us, '/user', bob)).toBe(null)
    printed += await us.stop()
    expect(printed).toContain('is done, so movedFrom can be removed')
    const warnings = printed.split('\n').filter((line) => !/^$|SojournNotice|--trace-warnings/.test(line))
    // Bob was logged out after the other region had stopped.
    expect(warnings).toEqual([expect.stringContaining('SOJOURN_UNSENT_LOGOUTS')])
  },
)
