/** Invalid options of a SojournStore. */
import { SojournStore } from '@sojourn/middleware/express'
import { openReplica } from '@sojourn/replica'
import { expect, it } from 'vitest'

const refusal = (...options: unknown[]): unknown => {
  try {
    Reflect.construct(SojournStore, options)
    return undefined
  } catch (error) {
    return error
  }
}

it('SojournStore rejects an invalid option with an error that names it and says how to fix it', async () => {
  await using sessions = await openReplica({ region: 'eu', location: ':memory:' })
  const cases: readonly (readonly [options: unknown[], option: string, message: RegExp])[] = [
    [[], 'sessions', /needs the option sessions: new SojournStore\(\{ sessions: \(\) => openRegion/],
    [[null], 'sessions', /needs the option sessions/],
    [[{}], 'sessions', /sessions is not set; give an open region or a client/],
    [[Promise.resolve(sessions)], 'sessions', /or a promise\. Give it as sessions/],
    [[sessions], 'sessions', /got the region itself.* Give it as sessions/],
    [[{ sessions: {} }], 'sessions', /sessions is an object; give an open region or a client/],
    [[{ sessions: { open: () => 1 } }], 'sessions', /no function save\. Give an open region/],
    [
      [{ sessions, ttl: 60 }],
      'ttl',
      /ttl is not an option of SojournStore. It is 60\. .*cookie\.maxAge.*There are sessions, counters, atomic, merge, subject, auth, onDropped, onSaveError, adoptFrom, adoptTimeout, timeout, clock/,
    ],
    [
      [{ sessions, conters: ['/a'] }],
      'conters',
      /conters is not an option of SojournStore. .*Did you mean counters\? There are sessions, counters/,
    ],
    [[{ sessions, counters: '/views' }], 'counters', /an array of JSON pointers/],
    [[{ sessions, timeout: 'soon' }], 'timeout', /timeout is "soon"/],
    [[{ sessions, clock: Date }], 'clock', /a Clock/],
  ]
  for (const [options, option, message] of cases) {
    const error = refusal(...options)
    expect(error, String(message)).toMatchObject({ code: 'INVALID_OPTION', option })
    expect(String(error)).toMatch(message)
  }
  expect(refusal({ sessions, counters: ['views'] })).toMatchObject({ code: 'INVALID_DATA' })
  expect(refusal({ sessions, counters: ['/views'], timeout: '2s' })).toBeUndefined()
})
