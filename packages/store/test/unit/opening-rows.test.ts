/** The rows that are read ahead for an opening. */
import { expect, it, vi } from 'vitest'
import { openMemory } from '../../src/engines/memory.js'
import { withOpeningRows } from '../../src/opening/opening-rows.js'
import { FORMAT_KEY, HANDOVER_KEY, STATE_KEY } from '../../src/records/row.js'

it('an opening needs no further request for its rows, and never gets an outdated one', async () => {
  const storage = await openMemory()
  const value = Uint8Array.of(1)
  await storage.rows.write(
    [STATE_KEY, HANDOVER_KEY].map((key) => ({ type: 'put', key, value })),
    true,
  )
  const { rows } = await withOpeningRows(storage)
  const get = vi.spyOn(storage.rows, 'get')
  expect([(await rows.get(STATE_KEY))?.[0], await rows.get(FORMAT_KEY)]).toEqual([1, undefined])
  expect(get).not.toHaveBeenCalled()
  await rows.write([{ type: 'put', key: HANDOVER_KEY, value: Uint8Array.of(2) }], true)
  expect((await rows.get(HANDOVER_KEY))?.[0]).toBe(2)
})
