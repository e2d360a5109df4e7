/**
 * A clock that is corrected while a region runs: after the machine slept, or when network time arrives only after the
 * start.
 */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { systemClock } from '@sojourn/core/internal'
import { openReplica } from '@sojourn/replica'
import { afterAll, beforeAll, expect, it } from 'vitest'

const DAY = 86_400_000

const wallClock = () => {
  const off = { byMs: 0 }
  return { off, clock: { ...systemClock, now: () => systemClock.now() + off.byMs } }
}

let location: string
beforeAll(async () => {
  location = await mkdtemp(join(tmpdir(), 'sojourn-clock-'))
})
afterAll(() => rm(location, { recursive: true, force: true }))

it('[CLOCK-1] after an hour of system sleep without peers, a new session gets its full idle timeout', async () => {
  const { off, clock } = wallClock()
  const peers = { us: null }
  await using eu = await openReplica({
    region: 'eu',
    location: ':memory:',
    peers,
    secret: 'a secret of tests',
    ports: { clock },
  })
  const faults: unknown[] = []
  eu.on('fault', (fault) => faults.push(fault))
  off.byMs = 3_600_000
  const { createdAt, expiresAt } = await eu.create({}, { idleTimeout: '30m' })
  expect(Math.abs(createdAt - clock.now())).toBeLessThan(10_000)
  expect(expiresAt - createdAt).toBe(1_800_000)
  expect(eu.status().clock).toEqual({ isTrusted: true, offBy: 0 })
  expect(faults).toEqual([])
})

it('[EXP-3] a session that is used while the clock is days behind keeps its normal lifetime', async () => {
  const { off, clock } = wallClock()
  const open = () => openReplica({ region: 'eu', location, ports: { clock } })
  const ids: { [use: string]: string } = {}
  {
    await using eu = await open()
    for (const use of ['none', 'touch', 'update', 'shorter']) ids[use] = (await eu.create({}, { idleTimeout: '1d' })).id
  }
  off.byMs = -3 * DAY
  await using eu = await open()
  const { touch, update, shorter } = ids
  await eu.touch(touch!)
  await eu.update(update!, { n: 1 })
  await eu.touch(shorter!, { idleTimeout: '1h' })
  off.byMs = 0
  for (const [use, id] of Object.entries(ids)) expect(await eu.get(id), use).toBeDefined()
  off.byMs = 2 * 3_600_000
  expect(await eu.get(shorter!)).toBeUndefined()
})
