/** The emitter of a replica's events. */
import { systemClock } from '@sojourn/core'
import { expect, it, vi } from 'vitest'
import { Events } from '../../src/events.js'

it('a listener that throws keeps no later one from its event, such as the limit of sessions', () => {
  const [soon, later] = [vi.fn<(callback: () => void) => void>(), vi.fn()]
  const events = new Events({ ...systemClock, soon })
  events.on('created', () => {
    throw new Error('a bug of the app')
  })
  events.on('created', later)
  const event = { handle: 'a'.repeat(32), origin: 'local' }
  events.emit('created', event)
  expect(later.mock.calls).toEqual([[event]])
  expect(soon.mock.calls[0]![0]).toThrow('a bug of the app')
})
