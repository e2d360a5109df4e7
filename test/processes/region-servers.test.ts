import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { it, onTestFinished } from 'vitest'
import { stopAndKill } from '../support/processes/stop-and-kill.js'

it('[PROC-2] three servers share a directory: one is stopped, one is killed, and nobody is logged out', async () => {
  const data = await mkdtemp(join(tmpdir(), 'sojourn-region-servers-'))
  onTestFinished(() => rm(data, { recursive: true, force: true }))
  await stopAndKill(4, ['--data', data])
})
