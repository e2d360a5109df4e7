/** A save that meets a server of 0.11.0 after its first owner was lost. */
import { fieldChangesOf, withContext } from '@sojourn/core/internal'
import { type ClientRequest, callFromRequest, saveRequestOf } from '@sojourn/wire'
import { expect, it } from 'vitest'
import type { Channel } from '../../src/channel.js'
import { adaptToServer } from '../../src/previous-release.js'

const OLD_SERVER = { can: () => false } as unknown as Channel

const writeId = { caller: '1'.repeat(16), number: 2, settled: 1, isRepeated: true }
const readAt = `${'ab'.repeat(16)}.1`
const uses = { readAt, assigns: [], request: 1, isStale: false, prevails: false, mayLogOut: false }
const options = withContext({ counters: ['/views'] }, { writeId, uses })
const whole = { base: { views: 1, theme: 'dark' }, next: { views: 2, theme: 'light' }, isAssigned: () => false }
const changes = fieldChangesOf(whole, (key) => key !== 'views')!

it('a repeated save becomes a replace with the same write id', () => {
  const request = adaptToServer(saveRequestOf('an id', changes, options, whole), OLD_SERVER)
  expect(callFromRequest(request as ClientRequest, undefined)).toMatchObject({
    name: 'replace',
    args: ['an id', whole.next, { base: whole.base, counters: ['/views'] }],
    context: { writeId, unlessAfter: readAt },
  })
})

it("a client's repeated save, of which its server has only the changes, fails with an error that no router retries", () => {
  expect(adaptToServer(saveRequestOf('an id', changes, options), OLD_SERVER)).toMatchObject({
    code: 'LINK_VERSION',
    mayHaveApplied: true,
  })
})
