/** Several server processes that share one data directory. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, onTestFinished } from 'vitest'
import { stopAndKill } from '#support/processes/stop-and-kill.js'

it('[PROC-2] nobody is logged out when one of three servers on a directory stops and another is killed', async () => {
  const data = await mkdtemp(join(tmpdir(), 'sojourn-region-servers-'))
  onTestFinished(() => rm(data, { recursive: true, force: true }))
  await stopAndKill(4, ['--data', data])
})
