/** Workers with `runsShards: false` beside the primary of node:cluster, as docs/operations.md shows them. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { rm } from 'node:fs/promises'
import { fileURLToPath } from 'node:url'
import { expect, it, onTestFinished } from 'vitest'
import { expectFrozenWorkerDelaysNobody, writeCallerApp } from '#support/adapters/callers.js'
import { freePort } from '#support/free-port.js'
import { emptyDirectory } from '#support/pages/snippets.js'
import { outputOf, withoutNotice } from '#support/processes/child-output.js'

const HOOKS = fileURLToPath(new URL('../../support/adapters/worker-hooks.mjs', import.meta.url))

it("[GUEST-4] [README-1] with the manual's primary as the owner, a frozen worker delays no other one", async () => {
  const [cwd, port] = [await emptyDirectory(), await freePort()]
  await writeCallerApp(cwd)
  const env = { PATH: process.env.PATH, TEST_PORT: String(port) }
  const primary = spawn(process.execPath, ['--import', HOOKS, 'primary.mjs'], { cwd, env })
  const [said, closed] = [outputOf(primary), once(primary, 'close')]
  onTestFinished(async () => {
    primary.kill('SIGKILL')
    await closed
    await rm(cwd, { recursive: true })
  })
  await expectFrozenWorkerDelaysNobody(`http://localhost:${port}`, 3)
  primary.kill('SIGTERM')
  expect([await closed, withoutNotice((await said.ended).stderr)]).toEqual([[0, null], ''])
})
