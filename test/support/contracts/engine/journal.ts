/** The journal cases of the storage engine contract: numbering, fencing, reading and dropping entries. */
import assert from 'node:assert/strict'
import { type Cases, ENTRIES, formatBytes, hasCode, LARGE_BYTES, NUMBERED_ENTRIES, sampleBytes } from './fixture.js'
import { requireOrSkip } from './runner.js'

export const JOURNAL_CASES: Cases = {
  'a new journal is empty': async (harness) => {
    assert.equal(harness.journal.head, 0)
    assert.deepEqual(await harness.entries(0), [])
  },

  'entries are numbered from 1, and the last one is the head': async (harness) => {
    for (const [index, bytes] of ENTRIES.entries()) {
      await harness.append(bytes)
      assert.equal(harness.journal.head, index + 1)
    }
    await harness.journal.sync()
    assert.equal(harness.journal.head, ENTRIES.length)
  },

  'an append with a wrong head fails with STORE_FENCED and changes nothing': async (harness) => {
    const append = async (after: number) => harness.journal.append(after, Buffer.from('late'))
    await assert.rejects(append(1), hasCode('STORE_FENCED'))
    await harness.append(...ENTRIES)
    const { head, bytes } = harness.journal
    for (const after of [0, head - 1, head + 1]) await assert.rejects(append(after), hasCode('STORE_FENCED'))
    assert.deepEqual([harness.journal.head, harness.journal.bytes], [head, bytes])
    await append(head)
    assert.equal(harness.journal.head, head + 1)
  },
}

/** Cases for engines whose journal can be read while it is appended to (`readsAnytime`). */
export const CONCURRENT_READ_CASES: Cases = {
  'entries are read while others are appended': async (harness) => {
    requireOrSkip(harness.journal.readsAnytime, '`readsAnytime`')
    await harness.append(...ENTRIES)
    assert.deepEqual(await harness.entries(0), NUMBERED_ENTRIES)
    for (const [index, bytes] of ENTRIES.entries()) {
      const { head } = harness.journal
      assert.deepEqual(await harness.entries(head), [])
      await harness.append(bytes)
      assert.deepEqual(await harness.entries(head), [[head + 1, formatBytes(bytes)]])
      assert.deepEqual(
        await harness.entries(index),
        [...NUMBERED_ENTRIES, ...reappendedEntries(index + 1)].slice(index),
      )
    }
  },

  'a reader misses nothing while entries are appended, and deleted after it has read them': async (harness) => {
    requireOrSkip(harness.journal.readsAnytime, '`readsAnytime`')
    for (let count = 0; count < 6; count++) await harness.append(sampleBytes(LARGE_BYTES, count))
    const readEntries: [number, string][] = []
    for await (const entries of harness.journal.read(0))
      for (const { number, bytes } of entries) {
        readEntries.push([number, formatBytes(bytes)])
        if (number <= 6) await harness.append(sampleBytes(LARGE_BYTES, number + 5))
        await harness.journal.drop(number)
      }
    const last = readEntries.at(-1)![0]
    assert.ok(last >= 6)
    const expected = Array.from({ length: last }, (_, index) => [
      index + 1,
      formatBytes(sampleBytes(LARGE_BYTES, index)),
    ])
    assert.deepEqual(readEntries, expected)
    assert.equal((await harness.entries(last)).length, 12 - last)
  },
}

/** The expected entries when the first `count` are appended again after all others. */
const reappendedEntries = (count: number): [number, string][] =>
  NUMBERED_ENTRIES.slice(0, count).map(([number, bytes]) => [number + ENTRIES.length, bytes])

export const JOURNAL_PERSISTENCE_CASES: Cases = {
  'bytes grow with each append, and do not grow when entries are dropped': async (harness) => {
    for (const entry of ENTRIES) {
      const before = harness.journal.bytes
      await harness.append(entry)
      assert.ok(harness.journal.bytes >= before + entry.length)
    }
    await harness.journal.sync()
    const before = harness.journal.bytes
    await harness.journal.drop(harness.journal.head)
    assert.ok(harness.journal.bytes <= before)
  },

  'dropped entries are removed, and the head stays': async (harness) => {
    // Enough data to fill several segments.
    for (let count = 0; count < 12; count++) await harness.append(sampleBytes(LARGE_BYTES, count))
    await harness.journal.sync()
    const fullBytes = harness.journal.bytes
    await harness.journal.drop(0)
    assert.deepEqual([harness.journal.head, harness.journal.bytes], [12, fullBytes])
    await harness.journal.drop(12)
    assert.equal(harness.journal.head, 12)
    assert.ok(harness.journal.bytes < fullBytes / 2, `${harness.journal.bytes} of ${fullBytes} bytes are left`)
    await harness.append(ENTRIES[0]!)
    assert.equal(harness.journal.head, 13)
  },

  'entries can be read in order from any position after a reopen': async (harness) => {
    await harness.append(...ENTRIES)
    await harness.journal.sync()
    await harness.reopen()
    assert.equal(harness.journal.head, ENTRIES.length)
    for (let after = 0; after <= ENTRIES.length; after++)
      assert.deepEqual(await harness.entries(after), NUMBERED_ENTRIES.slice(after))
    await harness.append(Buffer.from('next'))
    await harness.reopen()
    assert.deepEqual(await harness.entries(ENTRIES.length - 1), [
      NUMBERED_ENTRIES.at(-1),
      [ENTRIES.length + 1, formatBytes('next')],
    ])
  },

  'refused entries are never read': async (harness) => {
    await harness.append(ENTRIES[0]!)
    await assert.rejects(async () => harness.journal.append(0, Buffer.from('late')), hasCode('STORE_FENCED'))
    await harness.append(ENTRIES[1]!)
    await harness.reopen()
    assert.deepEqual(await harness.entries(0), NUMBERED_ENTRIES.slice(0, 2))
  },

  'every entry after the dropped ones is kept': async (harness) => {
    const entries = Array.from({ length: 12 }, (_, index) => sampleBytes(LARGE_BYTES, index))
    await harness.append(...entries)
    await harness.journal.sync()
    await harness.journal.drop(7)
    await harness.append(Buffer.from('after'))
    await harness.reopen()
    assert.equal(harness.journal.head, 13)
    const remainingEntries = await harness.entries(0)
    const [first] = remainingEntries[0]!
    assert.ok(first <= 8)
    const expected = [...entries.map(formatBytes), formatBytes('after')].map((bytes, index) => [index + 1, bytes])
    assert.deepEqual(remainingEntries, expected.slice(first - 1))
  },

  'numbering continues after all entries were dropped': async (harness) => {
    await harness.append(...ENTRIES)
    await harness.journal.sync()
    await harness.journal.drop(harness.journal.head)
    await harness.reopen()
    assert.equal(harness.journal.head, ENTRIES.length)
    assert.deepEqual(await harness.entries(ENTRIES.length), [])
    await harness.append(Buffer.from('next'))
    await harness.reopen()
    assert.deepEqual(await harness.entries(ENTRIES.length), [[ENTRIES.length + 1, formatBytes('next')]])
  },
}
