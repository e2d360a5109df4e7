/** Tests the errors of a request to another process whose connection closes before the answer. */
import { type Connection, type ConnectionHandler, systemClock } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { askProcess } from '../../src/shards/process-requests.js'
import { isOwnerGone } from '../../src/shards/retry-choice.js'

const errorAfterClose = (reason: string): Promise<unknown> => {
  const dial = (handler: ConnectionHandler) => {
    queueMicrotask(() => handler.closed(reason))
    return { close() {} } as unknown as Connection
  }
  return askProcess(dial, systemClock, { token: 'token', request: {} })
    .next()
    .catch((error: unknown) => error)
}

it.each(['LINK_CLOSED: the server is stopping', 'read ECONNRESET'])(
  'a request is left to the next owner if its connection closes with "%s"',
  async (reason) => {
    const error = await errorAfterClose(reason)
    expect(error).toMatchObject({ code: 'CONNECTION_LOST', cause: reason })
    expect(isOwnerGone(error)).toBe(true)
  },
)

it('a request fails with the code of any other refusal', async () => {
  const error = await errorAfterClose('TOKEN_REFUSED: the process does not belong to the region')
  expect(error).toMatchObject({ code: 'TOKEN_REFUSED' })
  expect(isOwnerGone(error)).toBe(false)
})
