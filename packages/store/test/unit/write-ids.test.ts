/** Tests the write ids that let the next owner of a shard recognize a retried write. */
import { systemClock, type WriteId } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { decodeEntry, encodeEntry } from '../../src/journal/commit.js'
import { WriteIds } from '../../src/journal/write-ids.js'

const caller = 'ab'.repeat(8)
const idOf = (number: number, settled = 1): WriteId => ({ caller, number, settled, isRepeated: true })

let now = 0
const clock = { ...systemClock, monotonic: () => now }

/** Returns the ids as the next owner loads them, if they were saved at entry `notedAt`. */
const next = (ids: WriteIds, notedAt: number, checkpoint = notedAt): WriteIds => {
  const noted = ids.checkpointWrite(notedAt)
  const loaded = new WriteIds(clock)
  loaded.load(noted.type === 'put' ? noted.value : undefined, checkpoint)
  return loaded
}

describe('[PROC-6] write ids', () => {
  it('a checkpoint saves only the ids of writes that are in the journal', () => {
    const ids = new WriteIds(clock)
    for (const number of [1, 2, 3]) ids.add(idOf(number), number === 1)
    ids.removeRefused(idOf(3))
    expect([1, 2, 3].map((number) => ids.has(idOf(number)))).toEqual([true, true, false])
    expect([1, 2, 3].map((number) => next(ids, 7).has(idOf(number)))).toEqual([true, false, false])
  })

  it('a write id is forgotten once its caller has the response, and a late retry is refused', () => {
    const ids = new WriteIds(clock)
    for (let number = 1; number <= 1_000; number++) ids.add(idOf(number, number), true)
    expect(ids.checkpointWrite(1)).toMatchObject({ value: { length: 19 } })
    expect(() => ids.has(idOf(999))).toThrow('CONNECTION_LOST')
  })

  it('if a checkpoint omitted the write ids, retries with an unknown id fail for a minute, even at the next owner', () => {
    const ids = new WriteIds(clock)
    ids.add(idOf(1), true)
    const doubting = next(next(ids, 7, 9), 12)
    expect([doubting.has(idOf(1)), doubting.has({ ...idOf(2), isRepeated: false })]).toEqual([true, false])
    expect(() => doubting.has(idOf(2))).toThrow('CONNECTION_LOST')
    now += 60_000
    expect(doubting.has(idOf(2))).toBe(false)
  })

  const crowd = (ids: WriteIds, callers: number, writes = 1) => {
    for (let other = 0; other < callers; other++)
      for (let number = 1; number <= writes; number++)
        ids.add({ caller: other.toString(16).padStart(16, '0'), number, settled: 1 }, true)
  }

  it.each([
    ['callers', 1_024, 1],
    ['ids', 5, 60_000],
  ])('the retry of a caller that too many %s have evicted is refused', (_, callers, writes) => {
    const ids = new WriteIds(clock)
    ids.add(idOf(1), true)
    crowd(ids, callers, writes)
    expect(() => ids.has(idOf(1))).toThrow('CONNECTION_LOST')
    expect(ids.has({ ...idOf(2), isRepeated: false })).toBe(false)
  })

  it('evicting an idle caller gets no retry refused, even at the next owner', () => {
    const ids = new WriteIds(clock)
    crowd(ids, 1_024)
    now += 60_000
    for (const owner of [next(ids, 7), ids]) {
      owner.add(idOf(1), true)
      expect([owner.has(idOf(1)), owner.has(idOf(2))]).toEqual([true, false])
    }
  })

  it("the next owner does not apply an idle caller's write again", () => {
    const ids = new WriteIds(clock)
    ids.add(idOf(1), true)
    now += 60_000
    expect(() => next(ids, 7).has(idOf(1))).toThrow('CONNECTION_LOST')
    expect(next(ids, 7).has(idOf(2))).toBe(false)
  })

  it('a write id is encoded in the journal like a purge', () => {
    const writeIds = [{ caller, number: 0x0102, settled: 0x0100 }]
    const entry = encodeEntry({ incarnation: undefined, commits: [], writeIds, progress: undefined })
    expect(Buffer.from(entry).toString('hex')).toBe(`050400${caller}0000000001020002`)
    expect(decodeEntry(entry)).toMatchObject({ commits: [], writeIds })
  })
})
