/** Adapters check the framework's version at run time, because package.json accepts any version. */

import { checkPeer } from '@sojourn/middleware'
import { expect, it, onTestFinished, vi } from 'vitest'

it("[PACK-4] an adapter warns about the framework's version only if the installed one is too old", () => {
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  for (const version of ['15.4.0-canary.47', '17.0.0', 'workspace']) checkPeer('next', version)
  for (const version of [undefined, '4.5.0', '4.13.1', '5.0.0']) checkPeer('hono', version)
  checkPeer('hono', '4.4.9')
  checkPeer('react-router', '6.30.6')
  expect(warn.mock.calls.map(([message]) => message)).toEqual([
    'hono 4.4.9 is installed, and its adapter needs 4.5 or later. Upgrade it',
    'react-router 6.30.6 is installed, and its adapter needs 7.0 or later. Upgrade it',
  ])
})
