/**
 * The contract tests for *shared engines*, the databases in which several processes run the shards of one region. They
 * cover ownership, leases and metadata, and are published in `sojourn/engines`.
 */
import assert from 'node:assert/strict'
import type { Storage } from '@sojourn/core/internal'
import { isSojournError, systemClock, yieldToLoop } from '@sojourn/core/internal'
import { del, formatBytes, hasCode, put } from './fixture.js'
import { type ContractRunner, declareCase, requireOrSkip } from './runner.js'
import { FAULT_CASES } from './shared-faults.js'
import { append, readEntryTexts, type SharedCases, SharedHarness, type SharedPlace } from './shared-fixture.js'

/**
 * Declares the tests. Also use `describeEngine` for a single shard.
 * @param newFixture returns an engine with an empty location; called once for each test
 * @example
 * import { describeSharedEngine } from 'sojourn/engines'
 * import { describe, test } from 'vitest'
 * describeSharedEngine('my database', async () => ({ engine, location: await emptyPlace() }), { describe, test })
 */
export const describeSharedEngine = (
  name: string,
  newFixture: () => Promise<SharedPlace>,
  runner: ContractRunner,
): void =>
  runner.describe(name, () => {
    for (const [title, runCase] of Object.entries({ ...OWNERSHIP_CASES, ...LEASE_CASES, ...FAULT_CASES }))
      declareCase(runner, title, () => SharedHarness.with(newFixture, runCase))
  })

const OWNERSHIP_CASES: SharedCases = {
  'processes that start together create a region once': async (harness) => {
    const processes = await Promise.all(Array.from({ length: 10 }, () => harness.startProcess({ shards: 4 })))
    assert.deepEqual(new Set(processes.map(({ storage }) => storage.shards)), new Set([4]))
    const owners = await Promise.all(processes.map((process) => process.tryOpen()))
    assert.equal(owners.filter(Boolean).length, 1)
  },

  'the number of shards and the region are fixed': async (harness) => {
    const { storage } = await harness.startProcess()
    assert.ok(Number.isInteger(Math.log2(storage.shards)))
    assert.equal((await harness.startProcess({ shards: 2 * storage.shards })).storage.shards, storage.shards)
    await assert.rejects(harness.startProcess({ region: 'us' }), hasCode('STORE_FOREIGN'))
    assert.equal((await harness.startProcess({ shards: storage.shards })).storage.shards, storage.shards)
    assert.equal((await harness.startProcess()).storage.shards, storage.shards)
  },

  'only one of several concurrent claims on a metadata entry sets its text': async (harness) => {
    const processes = await Promise.all(Array.from({ length: 4 }, () => harness.startProcess()))
    const claim = ({ id, storage }: (typeof processes)[number]) =>
      requireOrSkip(storage.notes?.claim, '`notes.claim`')('first', id)
    const texts = await Promise.all(processes.map(claim))
    assert.ok(processes.some(({ id }) => id === texts[0]))
    assert.deepEqual(new Set([...texts, await processes[0]!.storage.notes!.read('first')]), new Set([texts[0]]))
  },

  'a shard has one owner, and the next one continues where it ended': async (harness) => {
    const a = await harness.startProcess()
    const b = await harness.startProcess()
    const first = await a.open()
    await append(first, 'one')
    await first.rows.write([put('key', 'value')], false)
    assert.equal(await b.tryOpen(), undefined)
    assert.equal(await a.tryOpen(), undefined)
    await append(first, 'two')
    await first.close()
    const second = await b.tryOpen()
    assert.ok(second)
    assert.deepEqual(await readEntryTexts(second), ['one', 'two'])
    assert.equal(formatBytes(await second.rows.get(Buffer.from('key'))), formatBytes('value'))
    await append(second, 'three')
    assert.equal(second.journal.head, 3)
  },

  'each shard has its own journal and rows': async (harness) => {
    const process = await harness.startProcess({ shards: 4 })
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
      assert.deepEqual(await readEntryTexts(storage), expected)
      assert.equal(formatBytes(await storage.rows.get(Buffer.from('key'))), formatBytes(`${shard}`))
      assert.equal(await storage.rows.get(Buffer.from('only 3')), undefined)
    }
  },

  'every process sees all members and owners': async (harness) => {
    const a = await harness.startProcess({ shards: 2 })
    const b = await harness.startProcess()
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

  'a metadata entry is visible to every process until it is removed': async (harness) => {
    const a = await harness.startProcess()
    const b = await harness.startProcess()
    const metadataOfA = requireOrSkip(a.storage.notes, '`notes`')
    const metadataOfB = b.storage.notes!
    assert.equal(await metadataOfB.read('restored'), undefined)
    for (const text of ['first', 'second', undefined]) {
      await metadataOfA.write('restored', text)
      assert.equal(await metadataOfB.read('restored'), text)
      assert.equal(await metadataOfB.read('other'), undefined)
    }
  },
}

const LEASE_CASES: SharedCases = {
  'another process can take an expired lease, which fences the previous owner': async (harness) => {
    const a = await harness.startProcess({ leaseMs: 1 })
    const b = await harness.startProcess()
    const previousOwner = await a.open()
    await append(previousOwner, 'one')
    await previousOwner.rows.write([put('a', '1')], true)
    const next = await b.open()
    const assertFenced = async () => {
      await assert.rejects(append(previousOwner, 'late'), hasCode('STORE_FENCED'))
      for (const sync of [false, true])
        await assert.rejects(previousOwner.rows.write([put('a', 'late'), del('b')], sync), hasCode('STORE_FENCED'))
      await assert.rejects(previousOwner.journal.drop(1), hasCode('STORE_FENCED'))
    }
    await assertFenced()
    await append(next, 'two')
    await next.rows.write([put('b', '2')], true)
    await assertFenced()
    // Closing must not release the lease of the next owner.
    await previousOwner.close()
    assert.equal(await a.tryOpen(), undefined)
    assert.deepEqual(await a.owners(), [b.id, ...Array(b.storage.shards - 1)])
    assert.deepEqual(await readEntryTexts(next), ['one', 'two'])
    const rows = await Promise.all(['a', 'b'].map((key) => next.rows.get(Buffer.from(key))))
    assert.deepEqual(rows.map(formatBytes), [formatBytes('1'), formatBytes('2')])
  },

  'a lease that expired is not renewed': async (harness) => {
    const process = await harness.startProcess({ leaseMs: 1 })
    await process.open()
    // Longer than the lease, by any clock.
    const end = systemClock.monotonic() + 20
    while (systemClock.monotonic() < end) await yieldToLoop(systemClock)
    assert.equal((await process.owners())[0], undefined)
  },

  'a lease lasts as long as it is renewed': async (harness) => {
    const leaseMs = 1_000
    const a = await harness.startProcess({ leaseMs })
    const b = await harness.startProcess()
    let renewedAt = systemClock.monotonic()
    await a.open()
    const end = renewedAt + 3 * leaseMs
    while (systemClock.monotonic() < end) {
      const requestedAt = systemClock.monotonic()
      const [owner] = await a.owners()
      // On a very busy machine, a renewal may really be late.
      if (systemClock.monotonic() - renewedAt > leaseMs) return
      assert.equal(owner, a.id)
      renewedAt = requestedAt
      const taken = await b.tryOpen()
      if (systemClock.monotonic() - renewedAt < leaseMs) assert.equal(taken, undefined)
      else if (taken) return
    }
  },

  'no confirmed entry is lost and no refused one is kept while owners replace each other': async (harness) => {
    const confirmed: string[] = []
    const appendUntilFenced = async (name: string) => {
      const storage = await (await harness.startProcess({ leaseMs: 1 })).open()
      for (let count = 0; count < 200; count++) {
        const text = `${name} ${count}`
        const position = storage.journal.head
        try {
          await append(storage, text)
        } catch (error) {
          if (isSojournError(error, 'STORE_FENCED')) return
          throw error
        }
        assert.equal(confirmed[position], undefined)
        confirmed[position] = text
      }
    }
    await Promise.all(['a', 'b', 'c', 'd', 'e', 'f'].map(appendUntilFenced))
    const last = await (await harness.startProcess()).open()
    assert.ok(confirmed.length >= 200)
    assert.deepEqual(await readEntryTexts(last), confirmed)
  },
}
