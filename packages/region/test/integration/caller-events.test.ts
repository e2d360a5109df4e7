/** Listeners in a process with `runsShards: false`. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openRegion } from '@sojourn/region'
import { Registry } from 'prom-client'
import { registerMetrics } from 'sojourn/metrics'
import { expect, it, onTestFinished } from 'vitest'

it('an app cannot add a listener that it would never call, but can add those of its metrics', async () => {
  const location = await mkdtemp(join(tmpdir(), 'sojourn-caller-'))
  onTestFinished(() => rm(location, { recursive: true }))
  await using owner = await openRegion({ region: 'eu', location })
  await using caller = await openRegion({ region: 'eu', location, processes: { runsShards: false } })
  owner.on('ended', () => {})
  caller.on('fault', () => {}).on('move', () => {})
  registerMetrics(caller, new Registry())
  expect(() => caller.on('ended', () => {})).toThrow('"ended" would never be called')
})
