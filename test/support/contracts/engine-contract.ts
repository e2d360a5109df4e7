/**
 * The contract tests that every storage engine must pass.
 */
import assert from 'node:assert/strict'
import { isThenable, systemClock, yieldToLoop } from '@sojourn/core/internal'
import {
  type Cases,
  del,
  ENTRIES,
  EngineHarness,
  type EnginePlace,
  formatBytes,
  hasCode,
  LARGE_BYTES,
  NO_VALUE,
  NUMBERED_ENTRIES,
  put,
  sampleBytes,
} from './engine/fixture.js'
import { FULL_CASES } from './engine/full.js'
import { CONCURRENT_READ_CASES, JOURNAL_CASES, JOURNAL_PERSISTENCE_CASES } from './engine/journal.js'
import { type ContractRunner, declareCase } from './engine/runner.js'

export type { EnginePlace } from './engine/fixture.js'
export type { ContractRunner } from './engine/runner.js'
export { describeSharedEngine } from './engine/shared.js'
export type { RefusedLocation, SharedPlace, TestNetwork } from './engine/shared-fixture.js'

/** The behavior of an engine, which decides which tests apply. */
export interface EngineTraits {
  /** Data survives closing and reopening. Default: true. */
  readonly keeps?: boolean
  /** Opening a location that is already open fails with STORE_LOCKED. If false, it takes over. Default: true. */
  readonly locks?: boolean
  /** Each location has 32 to 100 MB of space, which a test may fill. Default: false. */
  readonly fills?: boolean
}

/** More rows than an engine returns in one chunk. */
const MANY_ROWS = 3_000

/**
 * Declares the tests.
 * @param newFixture returns an engine with an empty location; called once for each test
 */
export const describeEngine = (
  name: string,
  newFixture: () => Promise<EnginePlace>,
  runner: ContractRunner,
  { keeps = true, locks = true, fills = false }: EngineTraits = {},
): void => {
  const declare = (cases: Cases): void => {
    for (const [title, runCase] of Object.entries(cases))
      declareCase(runner, title, () => EngineHarness.with(newFixture, runCase))
  }
  runner.describe(name, () => {
    declare(JOURNAL_CASES)
    declare(CONCURRENT_READ_CASES)
    declare(ROW_CASES)
    if (keeps) declare({ ...JOURNAL_PERSISTENCE_CASES, ...PERSISTENCE_CASES })
    if (keeps) declare(ERASURE_CASES)
    if (fills) declare(FULL_CASES)
    if (locks) declare(LOCK_CASES)
    else if (keeps) declare(TAKEOVER_CASES)
  })
}

const ROW_CASES: Cases = {
  'a new location has no rows': async (harness) => {
    assert.deepEqual(await harness.allRows(), [])
    assert.equal(await harness.get('a'), NO_VALUE)
  },

  'a row has its last written value, also after the rows are compacted': async (harness) => {
    await harness.put('a', '1')
    await harness.put('b', '2', true)
    assert.equal(await harness.get('a'), formatBytes('1'))
    const compacting = harness.rows.compact()
    await harness.put('a', '3')
    await compacting
    assert.equal(await harness.get('a'), formatBytes('3'))
    await harness.rows.write([del('a'), del('never')], false)
    assert.equal(await harness.get('a'), NO_VALUE)
    assert.equal(await harness.get('b'), formatBytes('2'))
    await harness.rows.write([], true)
  },

  'keys and values may be any bytes, and values may be empty or large': async (harness) => {
    const allByteValues = sampleBytes(256, 0)
    const pairs: [Uint8Array, Uint8Array][] = [
      [allByteValues, allByteValues],
      [Buffer.of(0), Buffer.alloc(0)],
      [Buffer.of(0, 0), Buffer.of(0)],
      [Buffer.of(0xff), Buffer.of(0xff)],
      [Buffer.from('large'), sampleBytes(LARGE_BYTES, 5)],
    ]
    await harness.rows.write(
      pairs.map(([key, value]) => put(key, value)),
      true,
    )
    for (const [key, value] of pairs) assert.equal(await harness.get(key), formatBytes(value))
    assert.equal(await harness.get(Buffer.of(0, 0, 0)), NO_VALUE)
  },

  'concurrent reads each get their own row': async (harness) => {
    await harness.rows.write([put('a', '1'), put('b', '2')], false)
    const keys = Array.from({ length: 2_000 }, (_, index) => ['a', 'none', 'b'][index % 3]!)
    const expected = keys.map((key) => (key === 'none' ? NO_VALUE : formatBytes(key === 'a' ? '1' : '2')))
    assert.deepEqual(await Promise.all(keys.map((key) => harness.get(key))), expected)
  },

  'the writes of a batch are applied in order': async (harness) => {
    await harness.rows.write([put('a', '1'), del('a'), put('b', '1'), put('b', '2'), del('c'), put('c', '3')], false)
    assert.equal(await harness.get('a'), NO_VALUE)
    assert.equal(await harness.get('b'), formatBytes('2'))
    assert.equal(await harness.get('c'), formatBytes('3'))
  },

  'batches are applied in call order, whether or not they are awaited': async (harness) => {
    const writes: Promise<void>[] = []
    for (let count = 1; count <= 200; count++) {
      const other = count % 2 === 0 ? put('other', String(count)) : del('other')
      writes.push(harness.rows.write([put('a', String(count)), other], count % 50 === 0))
    }
    await Promise.all(writes)
    assert.equal(await harness.get('a'), formatBytes('200'))
    assert.equal(await harness.get('other'), formatBytes('200'))
  },

  'a batch becomes visible atomically': async (harness) => {
    const keys = Array.from({ length: 500 }, (_, index) => Buffer.from(`key ${index}`))
    const batch = (value: string) =>
      harness.rows.write(
        keys.map((key) => put(key, value)),
        false,
      )
    await batch('old')
    let isWritten = false
    const writing = batch('new').finally(() => {
      isWritten = true
    })
    let isNew = false
    while (!isWritten) {
      // The batch may be written between two of these reads. From then on, all of it must be visible.
      for (const key of keys) {
        const value = harness.rows.get(key)
        if (isThenable(value)) await value
        else if (isNew) assert.equal(formatBytes(value), formatBytes('new'))
        else isNew = formatBytes(value) === formatBytes('new')
      }
      await yieldToLoop(systemClock)
    }
    await writing
    for (const key of keys) assert.equal(await harness.get(key), formatBytes('new'))
  },
}

const PERSISTENCE_CASES: Cases = {
  'a scan returns rows in the byte order of their keys': async (harness) => {
    // 7,919 and the number of rows are coprime, so every key occurs once, in a mixed order.
    const rows = Array.from({ length: MANY_ROWS }, (_, index): [Buffer, Buffer] => {
      const position = (index * 7_919) % MANY_ROWS
      return [
        Buffer.of(position >> 8, position & 0xff, ...(position % 3 === 0 ? [] : [0xff])),
        Buffer.from(String(position)),
      ]
    })
    await harness.rows.write(
      rows.map(([key, value]) => put(key, value)),
      false,
    )
    await harness.rows.write([del('no row'), put(Buffer.of(0xff), 'last')], false)
    await harness.reopen()
    const expected = [...rows, [Buffer.of(0xff), Buffer.from('last')] as const].sort(([a], [b]) => a.compare(b))
    assert.deepEqual(
      await harness.allRows(),
      expected.map(([key, value]) => [formatBytes(key), formatBytes(value)]),
    )
  },

  'synced and unsynced writes and deletes survive a reopen': async (harness) => {
    await harness.put('synced', '1', true)
    await harness.put('unsynced', '2')
    await harness.put('empty', '')
    await harness.put('gone', '3', true)
    await harness.rows.write([del('gone')], false)
    await harness.reopen()
    assert.equal(await harness.get('synced'), formatBytes('1'))
    assert.equal(await harness.get('unsynced'), formatBytes('2'))
    assert.equal(await harness.get('empty'), formatBytes(''))
    assert.equal(await harness.get('gone'), NO_VALUE)
    assert.equal((await harness.allRows()).length, 3)
  },

  'the journal and the rows survive a reopen independently': async (harness) => {
    await harness.append(ENTRIES[0]!)
    await harness.put('a', '1')
    await harness.append(ENTRIES[1]!)
    await harness.reopen()
    assert.deepEqual(await harness.entries(0), NUMBERED_ENTRIES.slice(0, 2))
    assert.equal(await harness.get('a'), formatBytes('1'))
    await harness.journal.drop(2)
    await harness.reopen()
    assert.equal(await harness.get('a'), formatBytes('1'))
  },
}

/** Values that must be erased. They are long enough not to occur in a file by chance. */
const ERASED_TEXTS = ['an old value', 'a deleted value', 'a dropped entry'].map((text) => `${text} that must go`)

const ERASURE_CASES: Cases = {
  'replaced and deleted data is gone when the rows are compacted, also during reads and writes': async (harness) => {
    const [old = '', deleted = ''] = ERASED_TEXTS
    // Test twice: with the old values in the engine's log, and with them in its tables.
    for (const isReopened of [false, true]) {
      await harness.rows.write([put('a', old), put('b', deleted), put('c', 'stays')], true)
      if (isReopened) await harness.reopen()
      await harness.rows.write([put('a', 'new'), del('b')], false)
      const compacting = harness.rows.compact()
      await harness.put('d', 'meanwhile')
      assert.equal(await harness.get('c'), formatBytes('stays'))
      await compacting
      assert.deepEqual(await harness.textsInFiles(...ERASED_TEXTS), [])
      assert.deepEqual([await harness.get('a'), await harness.get('b')], [formatBytes('new'), NO_VALUE])
    }
    harness.skipUnlessFilesSearchable()
  },

  'an entry that was dropped is gone at the latest when a later one is dropped': async (harness) => {
    await harness.append(...ERASED_TEXTS.map((text) => Buffer.from(text)))
    await harness.journal.drop(harness.journal.head)
    assert.deepEqual(await harness.textsInFiles(...ERASED_TEXTS), [])
    await harness.append(...ERASED_TEXTS.map((text) => Buffer.from(text)), Buffer.from('stays'))
    await harness.journal.drop(harness.journal.head - 1)
    await harness.append(Buffer.from('next'))
    await harness.journal.drop(harness.journal.head - 1)
    assert.deepEqual(await harness.textsInFiles(...ERASED_TEXTS), [])
    await harness.reopen()
    assert.deepEqual((await harness.entries(harness.journal.head - 1)).length, 1)
    harness.skipUnlessFilesSearchable()
  },
}

const LOCK_CASES: Cases = {
  'a second open fails with STORE_LOCKED, and the owner keeps working': async (harness) => {
    await harness.put('a', '1')
    await assert.rejects(harness.openAnother(), hasCode('STORE_LOCKED'))
    await assert.rejects(harness.openAnother(), hasCode('STORE_LOCKED'))
    await harness.append(ENTRIES[0]!)
    await harness.put('a', '2')
    assert.equal(await harness.get('a'), formatBytes('2'))
    await harness.reopen()
  },
}

const TAKEOVER_CASES: Cases = {
  'opening a location takes it over, and the former owner can no longer write': async (harness) => {
    await harness.append(ENTRIES[0]!)
    await harness.put('a', '1')
    const previousOwner = await harness.takeOver()
    const assertFenced = async () => {
      const { head } = previousOwner.journal
      await assert.rejects(async () => previousOwner.journal.append(head, Buffer.from('late')), hasCode('STORE_FENCED'))
      for (const sync of [false, true])
        await assert.rejects(previousOwner.rows.write([put('a', 'late'), del('b')], sync), hasCode('STORE_FENCED'))
    }
    await assertFenced()
    await harness.put('b', '2')
    await harness.append(ENTRIES[1]!)
    await assertFenced()
    await previousOwner.close()
    await harness.append(ENTRIES[2]!)
    await harness.reopen()
    assert.deepEqual(await harness.entries(0), NUMBERED_ENTRIES.slice(0, 3))
    assert.deepEqual([await harness.get('a'), await harness.get('b')], [formatBytes('1'), formatBytes('2')])
  },
}
