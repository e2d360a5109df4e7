/** The session API of a region that several members share on a real directory. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Session } from '@sojourn/core'
import { openRegion, type Region, type RegionOptions } from '@sojourn/region'
import { describe, expect, it, onTestFinished } from 'vitest'
import { until } from '#support/until.js'

/** Returns a function that joins one region, as processes do. */
const newRegion = (shards: number, session: RegionOptions['session'] = {}) => {
  const location = mkdtempSync(join(tmpdir(), 'sojourn-region-'))
  const open: Region[] = []
  onTestFinished(async () => {
    await Promise.all(open.map((region) => region.close()))
    rmSync(location, { recursive: true, force: true })
  })
  return async (): Promise<Region> => {
    const region = await openRegion({ region: 'eu', location, shards, session, subjectKey: 'the key of all subjects' })
    open.push(region)
    return region
  }
}

const runs = (region: Region): number => region.status().shards.filter(({ replica }) => replica !== undefined).length

const COUNTS = [1, 4]

describe.each(COUNTS)('[PROC-1] a region with %i shards', (shards) => {
  it('every process can make every call on the sessions of all processes', async () => {
    const join = newRegion(shards)
    const [a, b] = [await join(), await join()]
    const ids: string[] = []
    for (let n = 0; n < 12; n++) ids.push((await (n % 2 ? a : b).create({ n }, { subject: 'ada' })).id)
    for (const region of [a, b]) {
      const found = await Promise.all(ids.map((id) => region.get(id)))
      expect(found.map((session) => session?.data)).toEqual(ids.map((_, n) => ({ n })))
      expect(await region.count()).toBe(12)
      const handles: string[] = []
      for await (const { handle } of region.sessionsOf('ada')) handles.push(handle)
      expect(handles.sort()).toEqual(found.map((session) => session?.handle).sort())
      const all: unknown[] = []
      for await (const { data } of region.sessions()) all.push(data)
      expect(all).toHaveLength(12)
    }
    expect(await b.endOthers(ids[3]!)).toEqual({ ended: 11, regions: { eu: 'held' } })
    expect(await a.get(ids[2]!)).toBeUndefined()
    expect((await a.get(ids[3]!))?.data).toEqual({ n: 3 })
    expect((await a.endSubject('ada')).ended).toBe(1)
    expect(await b.get(ids[3]!)).toBeUndefined()
  })

  it('every process finds a session under the new handle that a login gave it', async () => {
    const join = newRegion(shards)
    const [a, b] = [await join(), await join()]
    for (let n = 0; n < 8; n++) {
      // An id that middleware chose gets a new handle at each login.
      await a.create({ n }, { id: `chosen by middleware ${n}` })
      const { id } = await b.elevate(`chosen by middleware ${n}`, { subject: 'ada' })
      expect((await a.get(id))?.data).toEqual({ n })
      expect(await a.get(`chosen by middleware ${n}`)).toBeUndefined()
    }
  })
})

describe('the limit of sessions per subject', () => {
  const handlesOf = async (region: Region): Promise<string[]> => {
    const handles: string[] = []
    for await (const { handle } of region.sessionsOf('ada')) handles.push(handle)
    return handles
  }

  it('maxPerSubject holds across all shards when it ends the oldest logins', async () => {
    const region = await newRegion(4, { maxPerSubject: 3 })()
    const made: string[] = []
    for (let n = 0; n < 9; n++) {
      made.push((await region.create({ n }, { subject: 'ada' })).handle)
      // Logins in the same millisecond have no order.
      const now = Date.now()
      await until(() => Date.now() > now, 'the next millisecond')
    }
    await until(async () => (await handlesOf(region)).length === 3, 'three sessions')
    expect(await handlesOf(region)).toEqual(made.slice(-3))
  })

  it('maxPerSubject holds across all shards when it refuses further logins', async () => {
    const region = await newRegion(4, { maxPerSubject: 3, atLimit: 'refuse' })()
    for (let n = 0; n < 3; n++) await region.create({ n }, { subject: 'ada' })
    await expect(region.create({}, { subject: 'ada' })).rejects.toMatchObject({ code: 'SUBJECT_LIMIT' })
    const { id } = await region.create({})
    await expect(region.elevate(id, { subject: 'ada' })).rejects.toMatchObject({ code: 'SUBJECT_LIMIT' })
  })
})

it('openRegion refuses a lease of a few milliseconds, within which no shard could open', async () => {
  const opening = openRegion({ region: 'eu', location: ':memory:', processes: { lease: 3 } })
  await expect(opening).rejects.toThrow("processes.lease is 3; give a number with a unit, such as '3s'")
})

describe('[PROC-2] the handover of shards', () => {
  it.each(COUNTS)('no call fails when a process closes and hands over its shards (%i shards)', async (shards) => {
    const join = newRegion(shards)
    const [first, second] = [await join(), await join()]
    const { id } = await first.create({ n: 0 })
    let [made, isOver] = [0, false]
    const users = Array.from({ length: 8 }, async () => {
      while (!isOver) {
        const { data }: Session = await second.increment(id, '/n')
        made++
        expect(data.n).toBeGreaterThan(0)
      }
    })
    await until(() => made > 50, 'calls')
    await first.close()
    await until(() => runs(second) === shards, 'the second process to run all shards')
    const then = made
    await until(() => made > then + 50, 'more calls')
    isOver = true
    await Promise.all(users)
    expect((await second.get(id))?.data).toEqual({ n: made })
  })

  it('no call fails when a process joins and takes its share of the shards', async () => {
    const join = newRegion(4)
    const first = await join()
    const ids = await Promise.all(Array.from({ length: 16 }, async (_, n) => (await first.create({ n })).id))
    expect(runs(first)).toBe(4)
    const second = await join()
    let isOver = false
    const users = ids.map(async (id, n) => {
      while (!isOver) {
        expect((await first.update(id, { seen: true })).data).toEqual({ n, seen: true })
        // A replica in this process answers without I/O, and would leave no time for any.
        await new Promise((resolve) => setImmediate(resolve))
      }
    })
    await until(() => runs(first) === 2 && runs(second) === 2, 'even shares')
    isOver = true
    await Promise.all(users)
  })
})
