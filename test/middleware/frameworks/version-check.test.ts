/** Adapters check the framework's version at run time, because package.json accepts any version. */

import { checkPeer } from '@sojourn/middleware'
import { expect, it } from 'vitest'

it('an adapter fails the start only if every installed copy of its framework is too old', () => {
  for (const version of ['15.4.0-canary.47', '17.0.0', 'workspace']) checkPeer('next', [version])
  for (const version of [undefined, '4.5.0', '4.13.1', '5.0.0']) checkPeer('hono', [version])
  checkPeer('hono', ['4.4.9', '4.5.0'])
  expect(() => checkPeer('hono', ['4.4.9', undefined])).toThrow(
    'hono 4.4.9 is installed, and its adapter needs 4.5 or later. Upgrade it',
  )
  expect(() => checkPeer('react-router', ['6.30.6', '6.30.6'])).toThrow(/^INVALID_OPTION: .* 7.0 or later/)
})
