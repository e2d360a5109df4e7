/** The warnings with which `SojournStore` reports mistakes that express-session ignores. */

import { sessionKey } from '@sojourn/core'
import { type SaveFailure, SojournStore } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import session from 'express-session'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, regionsOf, serve, show } from '#support/adapters/express-app.js'
import { until } from '#support/until.js'

/** The default idle timeout has its own warning. */
const CHOSEN_TIMEOUT = { session: { idleTimeout: '30m' } } as const

const warned: string[] = []
const note = (warning: Error & { code?: string }) => void warned.push(warning.code ?? warning.name)
beforeEach(() => void process.on('warning', note))
afterEach(async () => {
  process.off('warning', note)
  warned.length = 0
  await closeOpened()
})

describe('secure cookies', () => {
  const cookie = { secure: true }

  it('SojournStore warns once if express-session withholds a secure cookie over plain HTTP', async () => {
    const { eu } = await regionsOf(['eu'], CHOSEN_TIMEOUT)
    const { url } = await serve(eu, { '/login': login }, { session: { cookie } })
    for (let times = 0; times < 3; times++) expect((await fetch(`${url}/login`)).headers.getSetCookie()).toEqual([])
    await until(() => warned.length > 0, 'the warning')
    expect(warned).toEqual(['SOJOURN_COOKIE_DROPPED'])
  })

  it('a secure cookie is sent without a warning behind a trusted HTTPS proxy', async () => {
    const { eu } = await regionsOf(['eu'], CHOSEN_TIMEOUT)
    const { url } = await serve(eu, { '/login': login }, { session: { cookie, proxy: true } })
    const response = await fetch(`${url}/login`, { headers: { 'x-forwarded-proto': 'https' } })
    expect(response.headers.getSetCookie()).toHaveLength(1)
    await new Promise((resolve) => setImmediate(resolve))
    expect(warned).toEqual([])
  })
})

it('a save that has not read its live session replaces it', async () => {
  const { eu } = await regionsOf(['eu'], CHOSEN_TIMEOUT)
  const store = new SojournStore({ sessions: eu })
  await store.set('a', { cookie: new session.Cookie(), user: 'ada' })
  await store.set('a', { cookie: new session.Cookie(), views: 1 })
  expect(Object.keys((await store.get('a'))!)).toEqual(['cookie', 'views'])
})

describe('the option onSaveError', () => {
  it('onSaveError receives the handle and the error of a save that fails after the response has begun', async () => {
    const { eu } = await regionsOf(['eu'], CHOSEN_TIMEOUT)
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
      const { eu } = await regionsOf(['eu'], CHOSEN_TIMEOUT)
      const onSaveError = vi.fn<(failure: SaveFailure) => void>()
      const store = new SojournStore({ sessions: eu, onSaveError })
      await expect(store.set(sid, { cookie: new session.Cookie() })).rejects.toMatchObject({ code: 'INVALID_OPTION' })
      await until(() => onSaveError.mock.calls.length > 0, 'the call')
      expect(onSaveError.mock.calls[0]![0].handle).toMatch(/^[0-9a-f]{32}$/)
    },
  )
})
