/** Tests opening a replica with invalid `ports`. */
import { openReplica } from '@sojourn/replica'
import { expect, it } from 'vitest'
import { refuses } from '#support/regions/replica.js'

class Engine {
  async open() {}
}
const gives = (storage: unknown) => ({ storage: { open: async () => storage } })
const journal = { append() {}, sync() {}, read() {}, drop() {} }

it.each([
  ['an empty object as engine', { storage: {} }, 'ports.storage', 'an object with open'],
  ['a class as engine', { storage: Engine }, 'ports.storage', 'an object with open'],
  [
    'a promise as engine',
    { storage: Promise.resolve(new Engine()) },
    'ports.storage',
    'a promise that was not awaited',
  ],
  ['an engine whose open() returns nothing', { storage: new Engine() }, 'ports.storage', 'journal.append'],
  [
    'an engine without rows',
    gives({ journal, close() {} }),
    'ports.storage',
    'lacks the functions rows.get, rows.write',
  ],
  [
    'an engine without close()',
    gives({ journal, rows: { get() {}, write() {}, scan() {} } }),
    'ports.storage',
    'close',
  ],
  ['a clock without timers', { clock: { now: () => 0, monotonic: () => 0 } }, 'ports.clock', 'after, soon, endOfTurn'],
  ['a transport without listen()', { transport: { dial() {} } }, 'ports.transport', 'has no function listen'],
] as const)(
  'an invalid port is rejected with a message that names the missing function: %s',
  async (_what, ports, option, says) => {
    const opening = openReplica({ region: 'eu', location: ':memory:', ports: ports as never })
    await refuses(opening, 'INVALID_OPTION', { option, message: expect.stringContaining(says) })
  },
)

it('a replica closes the storage of an invalid engine, so that a valid engine can open it', async () => {
  let closed = 0
  const ports = gives({ journal, close: async () => closed++ })
  await refuses(openReplica({ region: 'eu', location: ':memory:', ports: ports as never }), 'INVALID_OPTION')
  expect(closed).toBe(1)
})
