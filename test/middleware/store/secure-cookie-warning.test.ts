/** `SojournStore` warns of a secure cookie that express-session withholds without a word. */
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { closeOpened, login, regionsOf, serve } from '#support/adapters/express-app.js'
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
