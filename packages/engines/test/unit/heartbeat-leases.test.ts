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
    readLogEnds: () => trip(() => [{ shard: 0, run: owner, head: 0, written: 0 }]),
  }
}

/** Lets three processes compete for one shard. @param regains true for a process that asks for expired leases */
const compete = async (regains: (id: string) => boolean) => {
  const [time, random] = [new WorldTime(), new Prng('heartbeats')]
  const delay = () => {
    const [chance, ms] = random.bytes(2)
    return new Promise<void>((resolve) => void time.schedule(chance! < 16 ? ms! : 1 + (ms! % 8), resolve))
  }
  const store = storeIn(time, delay)
  const clock = { monotonic: () => time.now, soon: (call: () => void) => void time.schedule(0, call) } as Clock
  const heldUntil = new Map<string, number>()
  const totals = { openings: 0, overlaps: 0, regained: 0, stale: 0 }
  let lastUser = ''
  const member = async (id: string) => {
    const region = { region: 'eu', member: { id, address: '' }, shards: 1, leaseMs: LEASE_MS, clock, random }
    const leases = new HeartbeatLeases(store, region, resolveEngineOptions({}, 'test'))
    while (time.now < END_MS) {
      const opening = await leases.open(0, `${id} ${time.now}`)
      if (opening === undefined) continue
      totals.openings++
      for (let isLate = false, hasUsed = false; ;) {
        const askedAt = time.now
        const wantedMs = regains(id) ? LEASE_MS * random.int(1, 2) : undefined
        heldUntil.set(id, Math.min(heldUntil.get(id) ?? 0, askedAt + (wantedMs ?? LEASE_MS)))
        const { owners, leaseMs } = await leases.renew([{ ...opening, opening }], LEASE_MS, wantedMs)
        if (owners.get(0)?.id !== id) break
        if (isLate && leaseMs > 0) totals.regained++
        isLate = leaseMs === 0
        heldUntil.set(id, askedAt + leaseMs)
        if ([...heldUntil.values()].filter((until) => until > time.now).length > 1) totals.overlaps++
        if (askedAt + leaseMs > time.now) {
          if (hasUsed && lastUser !== id) totals.stale++
          ;[hasUsed, lastUser] = [true, id]
        }
        await new Promise<void>((resolve) => void time.schedule(random.bytes(1)[0]! % LEASE_MS, resolve))
      }
      heldUntil.delete(id)
      await leases.release(opening)
    }
  }
  for (const id of 'abc') void member(id)
  await time.advance(END_MS)
  return totals
}

it('[PROC-4] no process opens a shard while another process still relies on its lease', async () => {
  const totals = await compete(() => false)
  expect(totals).toMatchObject({ overlaps: 0, stale: 0, regained: 0 })
  expect(totals.openings).toBeGreaterThan(100)
})

it('[PROC-4] a process regains an expired lease only if no other process has used the shard since', async () => {
  const totals = await compete(() => true)
  expect(totals).toMatchObject({ overlaps: 0, stale: 0 })
  expect(totals.regained).toBeGreaterThan(10)
})
