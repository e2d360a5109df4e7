/** The journal cases of the storage engine contract: numbering, fencing, reading and dropping entries. */
import assert from 'node:assert/strict'
import { type Cases, ENTRIES, formatBytes, hasCode, LARGE_BYTES, NUMBERED_ENTRIES, sampleBytes } from './fixture.js'
import { requireOrSkip } from './runner.js'

export const JOURNAL_CASES: Cases = {
  'a new journal is empty': async (bench) => {
    assert.equal(bench.journal.head, 0)
    assert.deepEqual(await bench.entries(0), [])
  },

  'entries are numbered from 1, and the last one is the head': async (bench) => {
    for (const [index, bytes] of ENTRIES.entries()) {
      await bench.append(bytes)
      assert.equal(bench.journal.head, index + 1)
    }
    await bench.journal.sync()
    assert.equal(bench.journal.head, ENTRIES.length)
  },

  'an append with a wrong head fails with STORE_FENCED and changes nothing': async (bench) => {
    const append = async (after: number) => bench.journal.append(after, Buffer.from('late'))
    await assert.rejects(append(1), hasCode('STORE_FENCED'))
    await bench.append(...ENTRIES)
    const { head, bytes } = bench.journal
    for (const after of [0, head - 1, head + 1]) await assert.rejects(append(after), hasCode('STORE_FENCED'))
    assert.deepEqual([bench.journal.head, bench.journal.bytes], [head, bytes])
    await append(head)
    assert.equal(bench.journal.head, head + 1)
  },
}

/** Cases for engines whose journal can be read while it is appended to (`readsAnytime`). */
export const CONCURRENT_READ_CASES: Cases = {
  'entries are read while others are appended': async (bench) => {
    requireOrSkip(bench.journal.readsAnytime, '`readsAnytime`')
    await bench.append(...ENTRIES)
    assert.deepEqual(await bench.entries(0), NUMBERED_ENTRIES)
    for (const [index, bytes] of ENTRIES.entries()) {
      const { head } = bench.journal
      assert.deepEqual(await bench.entries(head), [])
      await bench.append(bytes)
      assert.deepEqual(await bench.entries(head), [[head + 1, formatBytes(bytes)]])
      assert.deepEqual(await bench.entries(index), [...NUMBERED_ENTRIES, ...reappendedEntries(index + 1)].slice(index))
    }
  },

  'a reader misses nothing while entries are appended, and deleted after it has read them': async (bench) => {
    requireOrSkip(bench.journal.readsAnytime, '`readsAnytime`')
    for (let count = 0; count < 6; count++) await bench.append(sampleBytes(LARGE_BYTES, count))
    const read: [number, string][] = []
    for await (const entries of bench.journal.read(0))
      for (const { number, bytes } of entries) {
        read.push([number, formatBytes(bytes)])
        if (number <= 6) await bench.append(sampleBytes(LARGE_BYTES, number + 5))
        await bench.journal.drop(number)
      }
    const last = read.at(-1)![0]
    assert.ok(last >= 6)
    const expected = Array.from({ length: last }, (_, index) => [
      index + 1,
      formatBytes(sampleBytes(LARGE_BYTES, index)),
    ])
    assert.deepEqual(read, expected)
    assert.equal((await bench.entries(last)).length, 12 - last)
  },
}

/** The expected entries when the first `count` are appended again after all others. */
const reappendedEntries = (count: number): [number, string][] =>
  NUMBERED_ENTRIES.slice(0, count).map(([number, bytes]) => [number + ENTRIES.length, bytes])

export const JOURNAL_PERSISTENCE_CASES: Cases = {
  'bytes grow with each append, and do not grow when entries are dropped': async (bench) => {
    for (const entry of ENTRIES) {
      const before = bench.journal.bytes
      await bench.append(entry)
      assert.ok(bench.journal.bytes >= before + entry.length)
    }
    await bench.journal.sync()
    const before = bench.journal.bytes
    await bench.journal.drop(bench.journal.head)
    assert.ok(bench.journal.bytes <= before)
  },

  'dropped entries are removed, and the head stays': async (bench) => {
    // Enough data to fill several segments.
    for (let count = 0; count < 12; count++) await bench.append(sampleBytes(LARGE_BYTES, count))
    await bench.journal.sync()
    const fullBytes = bench.journal.bytes
    await bench.journal.drop(0)
    assert.deepEqual([bench.journal.head, bench.journal.bytes], [12, fullBytes])
    await bench.journal.drop(12)
    assert.equal(bench.journal.head, 12)
    assert.ok(bench.journal.bytes < fullBytes / 2, `${bench.journal.bytes} of ${fullBytes} bytes are left`)
    await bench.append(ENTRIES[0]!)
    assert.equal(bench.journal.head, 13)
  },

  'entries can be read in order from any position after a reopen': async (bench) => {
    await bench.append(...ENTRIES)
    await bench.journal.sync()
    await bench.reopen()
    assert.equal(bench.journal.head, ENTRIES.length)
    for (let after = 0; after <= ENTRIES.length; after++)
      assert.deepEqual(await bench.entries(after), NUMBERED_ENTRIES.slice(after))
    await bench.append(Buffer.from('next'))
    await bench.reopen()
    assert.deepEqual(await bench.entries(ENTRIES.length - 1), [
      NUMBERED_ENTRIES.at(-1),
      [ENTRIES.length + 1, formatBytes('next')],
    ])
  },

  'refused entries are never read': async (bench) => {
    await bench.append(ENTRIES[0]!)
    await assert.rejects(async () => bench.journal.append(0, Buffer.from('late')), hasCode('STORE_FENCED'))
    await bench.append(ENTRIES[1]!)
    await bench.reopen()
    assert.deepEqual(await bench.entries(0), NUMBERED_ENTRIES.slice(0, 2))
  },

  'every entry after the dropped ones is kept': async (bench) => {
    const entries = Array.from({ length: 12 }, (_, index) => sampleBytes(LARGE_BYTES, index))
    await bench.append(...entries)
    await bench.journal.sync()
    await bench.journal.drop(7)
    await bench.append(Buffer.from('after'))
    await bench.reopen()
    assert.equal(bench.journal.head, 13)
    const kept = await bench.entries(0)
    const [first] = kept[0]!
    assert.ok(first <= 8)
    const expected = [...entries.map(formatBytes), formatBytes('after')].map((bytes, index) => [index + 1, bytes])
    assert.deepEqual(kept, expected.slice(first - 1))
  },

  'numbering continues after all entries were dropped': async (bench) => {
    await bench.append(...ENTRIES)
    await bench.journal.sync()
    await bench.journal.drop(bench.journal.head)
    await bench.reopen()
    assert.equal(bench.journal.head, ENTRIES.length)
    assert.deepEqual(await bench.entries(ENTRIES.length), [])
    await bench.append(Buffer.from('next'))
    await bench.reopen()
    assert.deepEqual(await bench.entries(ENTRIES.length), [[ENTRIES.length + 1, formatBytes('next')]])
  },
}
