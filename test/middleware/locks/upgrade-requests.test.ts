/** The option `lock` and requests with an Upgrade header. */
import { SessionMiddleware } from '@sojourn/middleware'
import { expect, it, vi } from 'vitest'
import { regionOfTest } from '#support/adapters/session-app.js'

it.each<[string, object, number]>([
  ['a WebSocket', { method: 'GET' }, 0],
  ['a post', { method: 'POST' }, 1],
  ['a request that Node.js serves as any other', { method: 'GET', upgrade: false }, 1],
])(
  'only a WebSocket handshake skips the session lock, not every request with an Upgrade header: %s',
  async (_, request, locks) => {
    const { sessions } = await regionOfTest()
    const { id } = await sessions.create({ a: 1 })
    const lock = vi.fn(() => false)
    await new SessionMiddleware({ sessions, lock }).open({
      ...request,
      headers: { cookie: `__Host-sid=${id}`, upgrade: 'WebSocket' },
    })
    expect(lock).toHaveBeenCalledTimes(locks)
  },
)
