/** The faults of a region whose app does not listen to them. */
import { SojournError } from '@sojourn/core/internal'
import { expect, it, vi } from 'vitest'
import { steppedClock } from '#support/regions/region.js'
import type { RegionSettings } from '../../src/options.js'
import type { Probes } from '../../src/probes.js'
import { RegionEvents } from '../../src/region-events.js'

it('each kind of fault is printed once an hour, even if metrics count it, until the app listens', () => {
  const [clock, notice, onFault] = [steppedClock(), vi.fn(), vi.fn()]
  const probes: Probes = { meter: undefined, onWrite: undefined, onFault, onClose: [] }
  const events = new RegionEvents({ region: 'eu', clock } as unknown as RegionSettings, { notice }, probes, () => [])
  const emit = (text: string) => events.emitFault(new SojournError('STORE_FENCED', text))
  for (const shard of [1, 2]) for (const what of ['was taken', 'has lost writes']) emit(`shard ${shard} ${what}`)
  clock.advance(3_600_000)
  emit('shard 3 has lost writes')
  events.on('fault', () => {})
  emit('shard 4 is heard')
  expect(notice.mock.calls.map(([text]) => text)).toEqual(
    ['1 was taken', '1 has lost writes', '3 has lost writes'].map((text) => `region "eu": STORE_FENCED: shard ${text}`),
  )
  expect(onFault).toHaveBeenCalledTimes(6)
})
