/** A client sends a server of the previous release nothing at which that would close the connection. */
import { type ClientRequest, WAITS } from '@sojourn/wire'
import { expect, it } from 'vitest'
import { unsendableError } from '../../src/call-errors.js'
import type { Channel } from '../../src/channel.js'

it.each([
  [{ subject: 'ada' }, [], 'LINK_VERSION'],
  [{ subject: 'ada' }, [WAITS], undefined],
  [{}, [], undefined],
])('endHandle with %j, at a server with the capabilities %j, fails with %s', (options, capabilities, code) => {
  const request = { type: 'endHandle', options } as ClientRequest
  const channel = { can: (name: string) => (capabilities as string[]).includes(name) } as Channel
  expect(unsendableError({ request } as never, request, channel)?.code).toBe(code)
})
