/** `SojournStore` reports the failed saves that express-session ignores. */

import { sessionKey } from '@sojourn/core'
import { type SaveFailure, SojournStore } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import session from 'express-session'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, regionsOf, serve, show } from '#support/adapters/express-app.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

describe('the option onSaveError', () => {
  it('onSaveError receives the handle and the error of a save that fails after the response has begun', async () => {
    const { eu } = await regionsOf(['eu'])
    const onSaveError = vi.fn<(failure: SaveFailure) => void>()
    const big: RequestHandler = (req, res) => {
      res.write('begun')
      req.session.user = 'x'.repeat(530_000)
      res.end()
    }
    const { url } = await serve(eu, { '/login': login, '/big': big, '/': show }, { onSaveError })
    const browser = new Browser()
    const { id } = await browser.json('GET', `${url}/login`)
    expect((await browser.request('GET', `${url}/big`)).status).toBe(200)
    await until(() => onSaveError.mock.calls.length > 0, 'the call')
    expect(onSaveError.mock.calls).toEqual([
      [{ handle: sessionKey(id), error: expect.objectContaining({ code: 'SESSION_TOO_LARGE' }) }],
    ])
    expect(JSON.stringify(onSaveError.mock.calls)).not.toContain(id)
    expect((await browser.json('GET', url)).user).toBe('ada')
  })

  it.each(['x'.repeat(600), '', 5 as never])(
    'onSaveError is called for a save with an invalid session id: %s',
    async (sid) => {
      const { eu } = await regionsOf(['eu'])
      const onSaveError = vi.fn<(failure: SaveFailure) => void>()
      const store = new SojournStore({ sessions: eu, onSaveError })
      await expect(store.set(sid, { cookie: new session.Cookie() })).rejects.toMatchObject({ code: 'INVALID_OPTION' })
      await until(() => onSaveError.mock.calls.length > 0, 'the call')
      expect(onSaveError.mock.calls[0]![0].handle).toMatch(/^[0-9a-f]{32}$/)
    },
  )
})
