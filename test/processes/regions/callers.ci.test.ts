/** Workers with `runsShards: false` beside the primary of node:cluster. They stop as docs/operations/one-machine.md shows. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { appendFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { expectFrozenWorkerDelaysNobody, writeCallerApp } from '#support/adapters/callers.js'
import { Visitor } from '#support/adapters/workers.js'
import { freePort } from '#support/free-port.js'
import { emptyDirectory } from '#support/pages/snippets.js'
import { BARE_ENV } from '#support/processes/bare-env.js'
import { outputOf, withoutNotice } from '#support/processes/child-output.js'
import { until } from '#support/until.js'

const HOOKS = fileURLToPath(new URL('../../support/adapters/worker-hooks.mjs', import.meta.url))

/** A request that lasts until its worker is told to stop, and then changes the session. */
const SLOW_ROUTE = `
app.get('/slow', (req, res) => {
  process.once('SIGTERM', () => res.json({ views: ++req.session.views }))
  console.log('a request waits')
})
`

const isRunning = (pid: number): boolean => {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

const startPrimary = async () => {
  const [cwd, port] = [await emptyDirectory(), await freePort()]
  await writeCallerApp(cwd)
  await appendFile(join(cwd, 'app.mjs'), SLOW_ROUTE)
  const env = { ...BARE_ENV, TEST_PORT: String(port) }
  const primary = spawn(process.execPath, ['--import', HOOKS, 'primary.mjs'], { cwd, env })
  const [said, closed] = [outputOf(primary), once(primary, 'close')]
  onTestFinished(async () => {
    primary.kill('SIGKILL')
    await closed
    await rm(cwd, { recursive: true })
  })
  const expectCleanStop = async () => {
    primary.kill('SIGTERM')
    expect([await closed, withoutNotice((await said.ended).stderr)]).toEqual([[0, null], ''])
  }
  return { url: `http://localhost:${port}`, said, expectCleanStop }
}

it('[README-1] with the primary as the owner, a frozen worker delays no other one', async () => {
  const { url, expectCleanStop } = await startPrimary()
  await expectFrozenWorkerDelaysNobody(url, 3)
  await expectCleanStop()
})

it("[README-1] a killed worker is replaced, and the manual's stop saves a request that is still open", async () => {
  const { url, said, expectCleanStop } = await startPrimary()
  const visitor = new Visitor()
  const pids = new Set<number>()
  const meetWorkers = (count: number) =>
    until(async () => {
      const answer = await visitor.ask(url).catch(() => undefined)
      if (answer) pids.add(answer.pid)
      return pids.size === count
    }, `${count} workers`)
  await meetWorkers(3)
  const [killed] = pids
  process.kill(killed!, 'SIGKILL')
  // The primary could lose a connection that it hands to the dying worker.
  await until(() => !isRunning(killed!), 'the worker to end')
  await meetWorkers(4)

  const views = visitor.views + 1
  const slow = visitor.ask(`${url}/slow`)
  await until(() => said.stdout.includes('a request waits'), 'the slow request')
  await expectCleanStop()
  expect(await slow).toMatchObject({ status: 200, body: { views } })
})
