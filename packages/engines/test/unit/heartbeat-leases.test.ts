/** Heartbeat leases in virtual time, with delayed requests and responses, and a database that loses heartbeats. */
import type { Clock } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { Prng } from '../../../sim/src/machine/prng.js'
import { WorldTime } from '../../../sim/src/machine/time.js'
// Internal modules: the engines' leases, and the simulator's virtual time.
import type { OpenedShard } from '../../src/shared/database.js'
import { HeartbeatLeases, type HeartbeatStore, type ProcessHeartbeat } from '../../src/shared/heartbeats.js'
import { resolveEngineOptions } from '../../src/shared/options.js'

const LEASE_MS = 100
const END_MS = 60_000

const storeIn = (time: WorldTime, delay: () => Promise<void>): HeartbeatStore<OpenedShard> => {
  const heartbeats = new Map<string, ProcessHeartbeat>()
  let [owner, lostAt] = ['', Number.NEGATIVE_INFINITY]
  const trip = async <T>(execute: () => T): Promise<T> => {
    await delay()
    const result = execute()
    await delay()
    return result
  }
  for (let at = 2_000; at < END_MS; at += 2_000)
    time.schedule(at, () => {
      heartbeats.clear()
      lostAt = time.now
    })
  return {
    postHeartbeat: (own, expired) =>
      trip(() => {
        if (own) heartbeats.set(own.term, own)
        for (const term of expired) heartbeats.delete(term)
        return { heartbeats: [...heartbeats.values()], mayBeIncomplete: time.now - lostAt < LEASE_MS }
      }),
    readLatestRun: () => trip(() => owner),
    takeOverShard: (shard, former, run) =>
      trip(() => {
        if (owner !== former) return undefined
        owner = run
        return { shard, run, head: 0, written: 0, firstEntry: 1, bytes: 0, storageId: undefined }
      }),
    readLogEnds: async () => [],
  }
}

it('[PROC-4] no process opens a shard while another process still relies on its lease', async () => {
  const [time, random] = [new WorldTime(), new Prng('heartbeats')]
  const delay = () => {
    const [chance, ms] = random.bytes(2)
    return new Promise<void>((resolve) => void time.schedule(chance! < 16 ? ms! : 1 + (ms! % 8), resolve))
  }
  const store = storeIn(time, delay)
  const clock = { monotonic: () => time.now, soon: (call: () => void) => void time.schedule(0, call) } as Clock
  const heldUntil = new Map<string, number>()
  let [openings, overlaps] = [0, 0]
  const member = async (id: string) => {
    const region = { region: 'eu', member: { id, address: '' }, shards: 1, leaseMs: LEASE_MS, clock, random }
    const leases = new HeartbeatLeases(store, region, resolveEngineOptions({}, 'test'))
    while (time.now < END_MS) {
      const opening = await leases.open(0, `${id} ${time.now}`)
      if (opening === undefined) continue
      openings++
      for (let askedAt = time.now; (await leases.renew([], LEASE_MS)).owners.get(0)?.id === id; askedAt = time.now) {
        heldUntil.set(id, askedAt + LEASE_MS)
        if ([...heldUntil.values()].filter((until) => until > time.now).length > 1) overlaps++
        await new Promise<void>((resolve) => void time.schedule(random.bytes(1)[0]! % LEASE_MS, resolve))
      }
      heldUntil.delete(id)
      await leases.release(opening)
    }
  }
  for (const id of 'abc') void member(id)
  await time.advance(END_MS)
  expect(overlaps).toBe(0)
  expect(openings).toBeGreaterThan(100)
})
