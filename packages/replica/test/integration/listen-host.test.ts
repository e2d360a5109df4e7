/** The address on which a region without `listen.host` accepts links. */
import { openReplica } from '@sojourn/replica'
import { expect, it } from 'vitest'
import { SECRET } from '#support/regions/region.js'

it.each([
  ['no peers', {}, /^127\.0\.0\.1$/],
  ['peers on this machine', { us: 'ws://localhost:1' }, /^127\.0\.0\.1$/],
  // This address is no name for this machine, but a dial does not leave it.
  ['a peer on another machine', { us: 'ws://0.0.0.0:1' }, /^(::|0\.0\.0\.0)$/],
  ['a peer without an address', { us: null }, /^(::|0\.0\.0\.0)$/],
])('a region with %s listens where they reach it', async (_, peers, host) => {
  await using eu = await openReplica({ region: 'eu', location: ':memory:', listen: { port: 0 }, peers, secret: SECRET })
  expect(eu.address!.host).toMatch(host)
})
