/** Which requests may move a session to a successor for a longer lifetime. */
import { isInBackground } from '@sojourn/middleware'
import { expect, it } from 'vitest'

it.each([
  ['GET', { accept: 'text/html' }, false, false],
  ['GET', { accept: 'text/html', 'sec-fetch-dest': 'empty' }, false, true],
  ['GET', { accept: '*/*' }, true, true],
  ['POST', { accept: '*/*' }, false, true],
  ['POST', { accept: '*/*' }, true, false],
  [undefined, {}, false, false],
])('[WEB-86] %s with %j and changes: %s is in the background: %s', (method, headers, hasChanges, expected) => {
  expect(isInBackground({ method, headers }, () => hasChanges)).toBe(expected)
})
