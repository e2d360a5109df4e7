/** The contract case for a storage that fills up. */
import assert from 'node:assert/strict'
import { type Cases, formatBytes, hasCode, sampleBytes } from './fixture.js'
import { retryUntil } from './shared-fixture.js'

const ENTRY = sampleBytes(256 * 1024, 1)
/** More than the space of a location that `fills`. */
const MAX_ENTRIES = 512

export const FULL_CASES: Cases = {
  'a full storage says so, can be read, and accepts writes again once its journal is dropped': async (harness) => {
    const { journal, rows } = harness
    await harness.put('a', '1')
    await assert.rejects(harness.append(...Array(MAX_ENTRIES).fill(ENTRY)), hasCode('STORE_FAILED'))
    assert.equal(rows.freeBytes?.(), 0)
    const { head } = journal
    assert.equal(await harness.get('a'), formatBytes('1'))
    assert.deepEqual(await harness.entries(head - 1), [[head, formatBytes(ENTRY)]])

    await journal.drop(head)
    await journal.sync()
    await rows.compact(0)
    await retryUntil(async () => rows.freeBytes?.() !== 0)
    await harness.append(ENTRY)
    await harness.put('a', ENTRY)
    await harness.reopen()
    assert.deepEqual(await harness.entries(head), [[head + 1, formatBytes(ENTRY)]])
    assert.equal(await harness.get('a'), formatBytes(ENTRY))
  },
}
