/** Listeners in a process with `runsShards: false`. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { Registry } from 'prom-client'
import { registerMetrics } from 'sojourn/metrics'
import { expect, it, onTestFinished, vi } from 'vitest'

it('[FLEET-3] an app warns of a listener that it would never call, but not of those of its metrics', async () => {
  const location = await mkdtemp(join(tmpdir(), 'sojourn-caller-'))
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => rm(location, { recursive: true }).finally(() => warn.mockRestore()))
  await using owner = await openRegion({ region: 'eu', location })
  await using caller = await openRegion({ region: 'eu', location, processes: { runsShards: false } })
  owner.on('ended', () => {})
  caller.on('fault', () => {}).on('move', () => {})
  registerMetrics(caller, new Registry())
  expect(warn).not.toHaveBeenCalled()
  caller.on('ended', () => {})
  expect(warn.mock.calls).toMatchObject([[expect.stringContaining('"ended"'), { code: 'SOJOURN_NO_EVENTS' }]])
})
