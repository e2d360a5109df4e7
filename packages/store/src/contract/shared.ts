/**
 * The contract tests for *shared engines*, the databases in which several processes run the shards of one region. They
 * cover ownership, leases and notes, and are published in `@sojourn/store/contract`.
 */
import assert from 'node:assert/strict'
import type { Storage } from '@sojourn/core/internal'
import { isSojournError, systemClock, yieldToLoop } from '@sojourn/core/internal'
import { del, hasCode, put, shown } from './fixture.js'
import { type ContractRunner, declareCase, needs } from './runner.js'
import { SHARED_FAULTS } from './shared-faults.js'
import { append, entriesOf, SharedBench, type SharedCases, type SharedPlace } from './shared-fixture.js'

/**
 * Declares the tests. Also use `describeEngine` for a single shard.
 * @param newFixture returns an engine with an empty location; called once for each test
 * @example
 * import { describeSharedEngine } from '@sojourn/store/contract'
 * import { describe, test } from 'vitest'
 * describeSharedEngine('my database', async () => ({ engine, location: await emptyPlace() }), { describe, test })
 */
export const describeSharedEngine = (
  name: string,
  newFixture: () => Promise<SharedPlace>,
  runner: ContractRunner,
): void =>
  runner.describe(name, () => {
    for (const [title, use] of Object.entries({ ...SHARED, ...LEASES, ...SHARED_FAULTS }))
      declareCase(runner, title, () => SharedBench.with(newFixture, use))
  })

const SHARED: SharedCases = {
  'processes that start together create a region once': async (bench) => {
    const all = await Promise.all(Array.from({ length: 10 }, () => bench.process({ shards: 4 })))
    assert.deepEqual(new Set(all.map(({ storage }) => storage.shards)), new Set([4]))
    const owners = await Promise.all(all.map((process) => process.tryOpen()))
    assert.equal(owners.filter(Boolean).length, 1)
  },

  'the number of shards and the region are fixed': async (bench) => {
    const { storage } = await bench.process()
    assert.ok(Number.isInteger(Math.log2(storage.shards)))
    assert.equal((await bench.process({ shards: 2 * storage.shards })).storage.shards, storage.shards)
    await assert.rejects(bench.process({ region: 'us' }), hasCode('STORE_FOREIGN'))
    assert.equal((await bench.process({ shards: storage.shards })).storage.shards, storage.shards)
    assert.equal((await bench.process()).storage.shards, storage.shards)
  },

  'only one of several concurrent claims on a note sets its text': async (bench) => {
    const all = await Promise.all(Array.from({ length: 4 }, () => bench.process()))
    const claim = ({ id, storage }: (typeof all)[number]) => needs(storage.notes?.claim, '`notes.claim`')('first', id)
    const texts = await Promise.all(all.map(claim))
    assert.ok(all.some(({ id }) => id === texts[0]))
    assert.deepEqual(new Set([...texts, await all[0]!.storage.notes!.read('first')]), new Set([texts[0]]))
  },

  'a shard has one owner, and the next one continues where it ended': async (bench) => {
    const [a, b] = [await bench.process(), await bench.process()]
    const first = await a.open()
    await append(first, 'one')
    await first.rows.write([put('key', 'value')], false)
    assert.equal(await b.tryOpen(), undefined)
    assert.equal(await a.tryOpen(), undefined)
    await append(first, 'two')
    await first.close()
    const second = await b.tryOpen()
    assert.ok(second)
    assert.deepEqual(await entriesOf(second), ['one', 'two'])
    assert.equal(shown(await second.rows.get(Buffer.from('key'))), shown('value'))
    await append(second, 'three')
    assert.equal(second.journal.head, 3)
  },

  'each shard has its own journal and rows': async (bench) => {
    const process = await bench.process({ shards: 4 })
    const shards = await Promise.all([0, 1, 2, 3].map((shard) => process.open(shard)))
    const write = async (storage: Storage, shard: number) => {
      for (let count = 0; count <= shard; count++) await append(storage, `${shard} ${count}`)
      await storage.rows.write([put('key', `${shard}`), put(`only ${shard}`, '')], true)
    }
    await Promise.all(shards.map(write))
    await shards[3]!.journal.drop(4)
    await shards[3]!.rows.write([del('key')], true)
    for (const [shard, storage] of shards.slice(0, 3).entries()) {
      const expected = Array.from({ length: shard + 1 }, (_, count) => `${shard} ${count}`)
      assert.deepEqual(await entriesOf(storage), expected)
      assert.equal(shown(await storage.rows.get(Buffer.from('key'))), shown(`${shard}`))
      assert.equal(await storage.rows.get(Buffer.from('only 3')), undefined)
    }
  },

  'every process sees all members and owners': async (bench) => {
    const [a, b] = [await bench.process({ shards: 2 }), await bench.process()]
    await a.open(0)
    await b.open(1)
    await a.storage.renew()
    for (const { storage } of [b, a]) {
      const { members, owners } = await storage.renew()
      const ids = [a.id, b.id]
      assert.deepEqual(
        members.map(({ id }) => id),
        [...ids].sort(),
      )
      assert.deepEqual(
        owners.map((owner) => owner?.address),
        ids.map((id) => `ws://${id}.example:7400`),
      )
    }
    await b.storage.close()
    const { members } = await a.storage.renew()
    assert.deepEqual(members, [{ id: a.id, address: `ws://${a.id}.example:7400` }])
  },

  'a note is visible to every process until it is removed': async (bench) => {
    const [a, b] = [await bench.process(), await bench.process()]
    const [ofA, ofB] = [needs(a.storage.notes, '`notes`'), b.storage.notes!]
    assert.equal(await ofB.read('restored'), undefined)
    for (const text of ['first', 'second', undefined]) {
      await ofA.write('restored', text)
      assert.equal(await ofB.read('restored'), text)
      assert.equal(await ofB.read('other'), undefined)
    }
  },
}

const LEASES: SharedCases = {
  'another process can take an expired lease, which fences the previous owner': async (bench) => {
    const [a, b] = [await bench.process({ leaseMs: 1 }), await bench.process()]
    const former = await a.open()
    await append(former, 'one')
    await former.rows.write([put('a', '1')], true)
    const next = await b.open()
    const refused = async () => {
      await assert.rejects(append(former, 'late'), hasCode('STORE_FENCED'))
      for (const sync of [false, true])
        await assert.rejects(former.rows.write([put('a', 'late'), del('b')], sync), hasCode('STORE_FENCED'))
      await assert.rejects(former.journal.drop(1), hasCode('STORE_FENCED'))
    }
    await refused()
    await append(next, 'two')
    await next.rows.write([put('b', '2')], true)
    await refused()
    // Closing must not release the lease of the next owner.
    await former.close()
    assert.equal(await a.tryOpen(), undefined)
    assert.deepEqual(await a.owners(), [b.id, ...Array(b.storage.shards - 1)])
    assert.deepEqual(await entriesOf(next), ['one', 'two'])
    const rows = await Promise.all(['a', 'b'].map((key) => next.rows.get(Buffer.from(key))))
    assert.deepEqual(rows.map(shown), [shown('1'), shown('2')])
  },

  'a lease that expired is not renewed': async (bench) => {
    const process = await bench.process({ leaseMs: 1 })
    await process.open()
    // Longer than the lease, by any clock.
    const end = systemClock.monotonic() + 20
    while (systemClock.monotonic() < end) await yieldToLoop(systemClock)
    assert.equal((await process.owners())[0], undefined)
  },

  'a lease lasts as long as it is renewed': async (bench) => {
    const leaseMs = 1_000
    const [a, b] = [await bench.process({ leaseMs }), await bench.process()]
    let renewedAt = systemClock.monotonic()
    await a.open()
    const end = renewedAt + 3 * leaseMs
    while (systemClock.monotonic() < end) {
      const askedAt = systemClock.monotonic()
      const [owner] = await a.owners()
      // On a very busy machine, a renewal may really be late.
      if (systemClock.monotonic() - renewedAt > leaseMs) return
      assert.equal(owner, a.id)
      renewedAt = askedAt
      const taken = await b.tryOpen()
      if (systemClock.monotonic() - renewedAt < leaseMs) assert.equal(taken, undefined)
      else if (taken) return
    }
  },

  'no confirmed entry is lost and no refused one is kept while owners replace each other': async (bench) => {
    const confirmed: string[] = []
    const own = async (name: string) => {
      const storage = await (await bench.process({ leaseMs: 1 })).open()
      for (let count = 0; count < 200; count++) {
        const text = `${name} ${count}`
        const at = storage.journal.head
        try {
          await append(storage, text)
        } catch (error) {
          if (isSojournError(error, 'STORE_FENCED')) return
          throw error
        }
        assert.equal(confirmed[at], undefined)
        confirmed[at] = text
      }
    }
    await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map(own))
    const last = await (await bench.process()).open()
    assert.ok(confirmed.length >= 200)
    assert.deepEqual(await entriesOf(last), confirmed)
  },
}
