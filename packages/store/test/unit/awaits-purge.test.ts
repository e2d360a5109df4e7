/** The mark that lets the reaper purge a record without reading it must never outlast the state that it describes. */
import { expect, it } from 'vitest'
import { SessionIndex } from '../../src/index/session-index.js'

const KEY = 'ab'.repeat(16)

const indexAt = (sequence: number): SessionIndex => {
  const index = new SessionIndex(0)
  const flags = { isEnded: true, isExpired: false, isDue: true, isCutoff: false }
  index.put(KEY, { ...flags, sequence, origin: undefined, version: { high: 0, low: 1 }, subject: undefined, dueAt: 1 })
  return index
}

it('a record no longer awaits its purge once its check is moved', () => {
  const index = indexAt(1)
  index.markAwaitingPurge(KEY, 1)
  expect(index.awaitsPurge(KEY)).toBe(true)
  index.setDue(KEY, 2)
  expect(index.awaitsPurge(KEY)).toBe(false)
})

it('a record that has changed since it was read does not await its purge', () => {
  const index = indexAt(2)
  index.markAwaitingPurge(KEY, 1)
  expect(index.awaitsPurge(KEY)).toBe(false)
})
