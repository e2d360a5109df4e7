/** Detection and repair of corrupt records, journals and store state. */
import { readdir, rm, stat, truncate } from 'node:fs/promises'
import { join } from 'node:path'
import { type SessionKey, sessionKey } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { Level } from 'level'
import { describe, expect, test } from 'vitest'
import { contents, openRegions } from '#support/regions/region.js'
import { refuses } from '#support/regions/replica.js'
import { seeded } from '#support/seeded.js'
import { compareUntil, flipIn, journalAt, make, rowsAt } from '#support/stores/rot.js'
import { until } from '#support/until.js'

type Row = [key: Uint8Array, value: Uint8Array]
/** Records (`r`), and the store's own state (`s`). */
type Kind = 'r' | 's'

/** Changes rows of a closed store, as disk errors would: `change` returns the new value, or nothing for a lost row. */
const rewrite = async (
  location: string,
  kind: Kind,
  change: (value: Uint8Array, index: number, key: Uint8Array) => Uint8Array | undefined,
): Promise<number> => {
  const encodings = { keyEncoding: 'view', valueEncoding: 'view' } as const
  const level = new Level<Uint8Array, Uint8Array>(rowsAt(location), encodings)
  const from = Buffer.from(kind)
  const rows: Row[] = await level.iterator({ gte: from, lt: Uint8Array.of(from[0]! + 1) }).all()
  for (const [index, [key, value]] of rows.entries()) {
    const changed = change(value, index, key)
    if (changed === undefined) await level.del(key)
    else if (changed !== value) await level.put(key, changed)
  }
  await level.close()
  return rows.length
}

/** The head of a split row may end before `offset`. */
const flip = (bytes: Uint8Array, offset: number, bit = 0): Uint8Array => {
  const copy = new Uint8Array(bytes)
  const at = offset % copy.length
  copy[at] = copy[at]! ^ (1 << bit)
  return copy
}

const keyOf = (row: Uint8Array): SessionKey => Buffer.from(row.subarray(1)).toString('hex')
const isOf = (id: string) => (row: Uint8Array) => keyOf(row) === sessionKey(id)

const corrupt = (regions: { faults: readonly { region: string; code: string }[] }) =>
  regions.faults.filter(({ region, code }) => region === 'a' && code === 'STORE_CORRUPT')

/** All regions have the same sessions, and the counts are right. */
const expectWhole = async (regions: { all: readonly Replica[] }) => {
  const [first, ...rest] = await Promise.all(regions.all.map(contents))
  for (const other of rest) expect(other).toEqual(first)
  for (const replica of regions.all)
    expect(replica.status()).toMatchObject({ sessions: first!.sessions.length, tombstones: first!.tombstones })
}

describe('corrupt records', () => {
  test('[QUO-3] a record repaired by a lagging peer counts for no majority until all peers have answered', async () => {
    // The journal of a must not have the writes that c lacks, or c would get them from there.
    await using regions = await openRegions(['a', 'b', 'c'], { disk: true, limits: { maxBacklogBytes: 1 } })
    const [updated, ended] = (await make(regions.a, 2)) as [string, string]
    await regions.settled()
    await regions.shut('c')
    await regions.a.update(updated, { n: 'new' }, { write: 'majority', timeout: '30s' })
    await regions.a.end(ended, { write: 'majority', timeout: '30s' })
    for (const name of ['a', 'b'] as const) await regions.shut(name)
    await rewrite(regions.location('a'), 'r', (value) => flip(value, 12))
    await regions.reopen('c')
    const read = (name: 'a' | 'c', id: string, timeout: '30s' | '500ms' = '30s') =>
      regions[name].get(id, { read: 'majority', timeout })
    const isLinked = (from: 'a' | 'c', to: string) => regions[from].status().links[to]!.state === 'live'
    for (let start = 0; start < 2; start++) {
      await regions.reopen('a')
      await until(() => isLinked('a', 'c') && isLinked('c', 'a'), 'the link')
      for (const id of [updated, ended]) {
        expect((await until(() => regions.a.get(id).catch(() => undefined), 'the repair')).data.n).not.toBe('new')
        // These reads wait until their timeout, because b is still expected.
        for (const name of ['a', 'c'] as const) await refuses(read(name, id, '500ms'), 'QUORUM_UNMET')
      }
    }
    await regions.reopen('b')
    const isCounted = (id: string) =>
      regions.a.get(id, { read: 'all' }).then(
        () => true,
        () => false,
      )
    for (const id of [updated, ended]) await until(() => isCounted(id), 'an answer of all')
    await regions.shut('b')
    await regions.reopen('a')
    await until(() => isLinked('a', 'c') && isLinked('c', 'a'), 'the link')
    expect((await read('c', updated))?.data.n).toBe('new')
    expect(await read('a', ended)).toBeUndefined()
  })

  test('a corrupt record is reported and repaired from a peer, whichever byte is damaged', async () => {
    await using regions = await openRegions(['a', 'b'], { disk: true })
    // One session for each byte of a record.
    const ids = await make(regions.a, 400)
    await regions.settled()
    const before = await contents(regions.b)
    await regions.shut('a')
    let length = 0
    await rewrite(regions.location('a'), 'r', (value, index) => {
      length = Math.max(length, value.length)
      return flip(value, index % value.length, index % 8)
    })
    expect(length).toBeLessThan(ids.length)
    await regions.reopen('a')
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    for (const id of ids) expect((await regions.a.get(id))?.data).toEqual((await regions.b.get(id))!.data)
    expect(corrupt(regions)).toHaveLength(ids.length)
    expect(regions.a.status().totals.corrupt).toBe(ids.length)
    expect(await contents(regions.a)).toEqual(before)
    // They are healed now, on disk too.
    await regions.reopen('a')
    await regions.settled()
    await expectWhole(regions)
    expect(corrupt(regions)).toHaveLength(ids.length)
  })

  test('the repair of corrupt records leaves correct session counts, and no rows once the sessions are gone', async () => {
    await using regions = await openRegions(['a', 'b'], { disk: true })
    const ids = await make(regions.a, 20)
    await regions.settled()
    await regions.shut('a')
    await rewrite(regions.location('a'), 'r', (value) => flip(value, 12))
    await regions.reopen('a')
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    for (const id of ids) await regions.a.get(id)
    await expectWhole(regions)
  })

  test('without peers, a corrupt session fails with STORE_CORRUPT, but can still be ended', async () => {
    await using regions = await openRegions(['a'], { disk: true })
    const [bad, good] = (await make(regions.a, 2)) as [string, string]
    await regions.shut('a')
    await rewrite(regions.location('a'), 'r', (value, _index, key) => (isOf(bad)(key) ? flip(value, 30) : value))
    await regions.reopen('a')
    const failure = { code: 'STORE_CORRUPT' }
    await expect(regions.a.get(bad)).rejects.toMatchObject(failure)
    await expect(regions.a.update(bad, { n: 1 })).rejects.toMatchObject(failure)
    await expect(regions.a.touch(bad)).rejects.toMatchObject(failure)
    await expect(regions.a.rotate(bad)).rejects.toMatchObject(failure)
    await expect(regions.a.create({}, { id: bad })).rejects.toMatchObject(failure)
    expect((await contents(regions.a)).sessions).toHaveLength(1)
    expect((await regions.a.get(good))!.data.n).toBe(1)
    await until(() => corrupt(regions).length > 0, 'the report')
    expect(corrupt(regions)).toHaveLength(1)
    expect(regions.a.status().totals).toMatchObject({ corrupt: 1, repaired: { corrupt: 0 } })
    await regions.a.end(bad)
    expect(await regions.a.get(bad)).toBeUndefined()
    await regions.reopen('a')
    expect(await regions.a.get(bad)).toBeUndefined()
  })

  test('a corrupt record is repaired by the remaining peer if the other one is down', async () => {
    await using regions = await openRegions(['a', 'b', 'c'], { disk: true })
    const [id] = (await make(regions.a, 1)) as [string]
    await regions.settled()
    await regions.shut('c')
    await regions.shut('a')
    await rewrite(regions.location('a'), 'r', (value) => flip(value, 30))
    await regions.reopen('a')
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    expect((await regions.a.get(id))!.data.n).toBe(0)
    // Noticed once and repaired once.
    expect(regions.a.status().totals).toMatchObject({ corrupt: 1, repaired: { corrupt: 1 } })
  })

  test('a record that is corrupt in two regions is repaired in both by the third', async () => {
    await using regions = await openRegions(['a', 'b', 'c'], { disk: true })
    const ids = await make(regions.a, 20)
    await regions.settled()
    for (const name of ['a', 'b'] as const) {
      await regions.shut(name)
      await rewrite(regions.location(name), 'r', (value) => flip(value, 30))
      await regions.reopen(name)
    }
    await regions.settled('a')
    await until(
      () => regions.all.every((one) => Object.values(one.status().links).every(({ state }) => state === 'live')),
      'the links',
    )
    for (const id of ids) expect((await regions.a.get(id))!.data).toEqual((await regions.c.get(id))!.data)
    for (const id of ids) expect((await regions.b.get(id))!.data).toEqual((await regions.c.get(id))!.data)
    await regions.settled()
  })

  test("a corrupt record is repaired if a local or a peer's write reaches it before any read", async () => {
    await using regions = await openRegions(['a', 'b'], { disk: true })
    const [here, there, ended, touched] = (await make(regions.a, 4)) as [string, string, string, string]
    await regions.settled()
    await regions.shut('a')
    await rewrite(regions.location('a'), 'r', (value) => flip(value, 30))
    await regions.reopen('a')
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    await regions.a.increment(here, '/n', 10)
    await regions.b.increment(there, '/n', 10)
    await regions.b.end(ended)
    await regions.b.touch(touched, { idleTimeout: '2h' })
    await regions.settled()
    expect((await regions.a.get(here))!.data.n).toBe(10)
    expect((await regions.a.get(there))!.data.n).toBe(11)
    expect(await regions.a.get(ended)).toBeUndefined()
    expect((await regions.a.get(touched))!.data.n).toBe(3)
    await expectWhole(regions)
  })

  test("a corrupt record is detected when a peer's quorum read asks for it", async () => {
    await using regions = await openRegions(['a', 'b', 'c'], { disk: true })
    const [id] = (await make(regions.a, 1)) as [string]
    await regions.settled()
    await regions.shut('a')
    await rewrite(regions.location('a'), 'r', (value) => flip(value, 30))
    await regions.reopen('a')
    await until(() => regions.b.status().links.a!.state === 'live', 'the link')
    expect((await regions.b.get(id, { read: 'majority' }))!.data.n).toBe(0)
    await until(async () => regions.a.status().totals.corrupt === 1, 'the rot to be noticed')
    expect((await regions.a.get(id))!.data.n).toBe(0)
  })

  test('comparing digests finds a corrupt record that nobody reads', async () => {
    await using regions = await openRegions(['a', 'b'], { disk: true })
    await make(regions.a, 100)
    const [ended] = (await make(regions.a, 1)) as [string]
    await regions.a.end(ended)
    await regions.settled()
    const before = await contents(regions.b)
    await regions.shut('a')
    await rewrite(regions.location('a'), 'r', (value, index) => (index % 3 === 0 ? flip(value, 9) : value))
    await regions.reopen('a')
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    await compareUntil(regions.a, async () => (await contents(regions.a)).sessions.length === before.sessions.length)
    expect(await contents(regions.a)).toMatchObject({ sessions: before.sessions })
    expect(corrupt(regions).length).toBeGreaterThan(30)
    expect(await regions.a.get(ended)).toBeUndefined()
    await regions.settled()
    await expectWhole(regions)
  })

  test('comparing digests finds a missing row, whichever region starts the comparison', async () => {
    for (const who of ['a', 'b'] as const) {
      await using regions = await openRegions(['a', 'b'], { disk: true })
      await make(regions.a, 100)
      await regions.settled()
      const before = await contents(regions.b)
      await regions.shut('a')
      await rewrite(regions.location('a'), 'r', (value, index) => (index % 2 === 0 ? undefined : value))
      await regions.reopen('a')
      await until(() => regions[who].status().links[who === 'a' ? 'b' : 'a']!.state === 'live', 'the link')
      await compareUntil(regions[who], async () => (await contents(regions.a)).sessions.length === 100)
      expect(await contents(regions.a)).toEqual(before)
      await expectWhole(regions)
    }
  })
})

describe('widespread corruption', () => {
  test('comparing digests repairs more lost records than a link may buffer', async () => {
    const limits = { maxBufferedBytes: 64 * 1024, maxFrameBytes: 256 * 1024, maxRecordBytes: 128 * 1024 }
    await using regions = await openRegions(['a', 'b'], { disk: true, limits, links: { timeout: '10s' } })
    const pad = 'x'.repeat(4_000)
    await Promise.all(Array.from({ length: 1_500 }, (_, n) => regions.b.create({ n, pad })))
    await regions.settled()
    await regions.shut('a')
    await rewrite(regions.location('a'), 'r', () => undefined)
    await regions.reopen('a')
    await until(() => regions.a.status().links.b!.state === 'live', 'the link')
    await compareUntil(regions.a, async () => (await contents(regions.a)).sessions.length === 1_500)
    expect(regions.a.status().totals.refused).toEqual({})
    expect(regions.b.status().totals.refused).toEqual({})
  })
})

const segmentsOf = async (location: string): Promise<string[]> =>
  (await readdir(journalAt(location))).map((name) => join(journalAt(location), name))

describe('corrupt journal or state row', () => {
  const random = seeded(20_261_126)
  const damages = {
    'the state is corrupt': (location: string) => rewrite(location, 's', (value, index) => flip(value, 5 + index, 3)),
    'the state is lost': (location: string) => rewrite(location, 's', () => undefined),
    'the journal is corrupt': async (location: string) => {
      // More bits in larger files. A file whose header is destroyed is not recognised as a segment.
      for (const path of await segmentsOf(location))
        await flipIn(path, random, Math.ceil((await stat(path)).size / 100))
    },
    'the end of the journal is lost': async (location: string) => {
      const path = (await segmentsOf(location)).sort().at(-1)!
      await truncate(path, Math.floor((await stat(path)).size / 2))
    },
    'the journal is lost': (location: string) => rm(journalAt(location), { recursive: true }),
    'both are lost': async (location: string) => {
      await rm(journalAt(location), { recursive: true })
      await rewrite(location, 's', () => undefined)
    },
  }

  test.each(Object.entries(damages))('a region with a peer loses no session when %s', async (_, damage) => {
    await using regions = await openRegions(['a', 'b', 'c'], { disk: true, pairs: [['a', 'b']] })
    const ids = await make(regions.a, 60)
    await regions.settled('a', 'b')
    for (const id of ids.slice(0, 30)) await regions.b.increment(id, '/n')
    await regions.settled('a', 'b')
    await regions.shut('a')
    await damage(regions.location('a'))
    await regions.reopen('a')
    for (const id of ids) expect(await regions.a.get(id)).toBeDefined()
    await Promise.all(ids.map((id, index) => regions.a.increment(id, '/n', index)))
    await regions.a.end(ids[0]!)
    await make(regions.a, 10)
    await regions.settled('a', 'b')
    await regions.reopen('a')
    await regions.settled('a', 'b')
    const { sessions } = await contents(regions.a)
    expect(sessions).toHaveLength(69)
    expect(sessions).toEqual((await contents(regions.b)).sessions)
  })

  test('a store whose state row is corrupt in any byte reports the fault and still serves all sessions', async () => {
    await using regions = await openRegions(['a'], { disk: true })
    const [ended, ...ids] = (await make(regions.a, 20)) as [string, ...string[]]
    await regions.a.end(ended)
    const before = await contents(regions.a)
    for (let at = 0; at < 60; at += 7) {
      await regions.shut('a')
      let length = 0
      await rewrite(regions.location('a'), 's', (value) => {
        length = value.length
        return flip(value, at % value.length, at % 8)
      })
      expect(length).toBeGreaterThan(20)
      const reported = corrupt(regions).length
      await regions.reopen('a')
      expect(await contents(regions.a)).toEqual(before)
      for (const id of ids) expect(await regions.a.get(id)).toBeDefined()
      expect(await regions.a.get(ended)).toBeUndefined()
      await until(() => corrupt(regions).length > reported, 'the fault')
      expect(regions.faults.at(-1)!.message).toMatch(/the state of the store/)
    }
  })

  test('a corrupt state row does not revive sessions that ended in the meantime', async () => {
    await using regions = await openRegions(['a', 'b'], { disk: true })
    const ids = await make(regions.a, 20)
    await regions.settled()
    await regions.shut('a')
    for (const id of ids.slice(0, 10)) await regions.b.end(id)
    await regions.b.increment(ids[19]!, '/n', 5)
    await rewrite(regions.location('a'), 's', (value) => flip(value, 9))
    await regions.reopen('a')
    await regions.settled()
    for (const id of ids.slice(0, 10)) expect(await regions.a.get(id)).toBeUndefined()
    expect((await regions.a.get(ids[19]!))!.data.n).toBe(24)
    await expectWhole(regions)
  })
})
