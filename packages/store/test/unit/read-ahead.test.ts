/** Rows that a scan has requested in advance. */
import { expect, it, vi } from 'vitest'
import { ReadAhead } from '../../src/records/read-ahead.js'

it('a row that failed to load in advance does not fail a later read', async () => {
  const [lost, loaded] = ['a'.repeat(32), 'b'.repeat(32)]
  const row = Uint8Array.of(1)
  const failure = Promise.reject(new Error('the database is away'))
  const readAhead = new ReadAhead({ get: vi.fn().mockReturnValueOnce(failure).mockResolvedValue(row) })
  for (const key of [lost, loaded]) readAhead.request(key, 1)
  await Promise.allSettled([failure])
  expect(readAhead.take(lost, 1)).toBeUndefined()
  expect(await readAhead.take(loaded, 1)).toBe(row)
})
