/** `SojournStore` with a session in which the session API, or an earlier release, has stored a date and bytes. */
import { SojournStore, withLock } from '@sojourn/middleware/express'
import type { RequestHandler } from 'express'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, login, pause, regionsOf, serve, view } from '#support/adapters/express-app.js'

afterEach(closeOpened)

const TYPED = { at: new Date(0), list: [{ key: Uint8Array.of(1) }] }
const AS_JSON = { at: '1970-01-01T00:00:00.000Z', list: [{ key: { type: 'Buffer', data: [1] } }] }

const start = async (routes: Record<string, RequestHandler> = {}) => {
  const { eu } = await regionsOf(['eu'])
  const { url } = await serve(eu, { '/login': login, '/view': view, ...routes })
  const browser = new Browser()
  const { id } = await browser.json('GET', `${url}/login`)
  await eu.update(id, { fields: TYPED })
  return { eu, id, ask: (path: string) => browser.json('GET', url + path) }
}

describe('stored dates and bytes', () => {
  it('are returned as JSON', async () => {
    const { eu, id } = await start()
    const store = new SojournStore({ sessions: eu })
    for (const found of [await store.get(id), ...(await store.all())]) expect(found!.fields).toStrictEqual(AS_JSON)
  })

  it('keep their type until the app assigns others', async () => {
    const { eu, id, ask } = await start({
      '/add': (req, res) => void res.json(Object.assign(req.session.fields!, { next: new Date(0) })),
    })
    for (const path of ['/view', '/add']) await ask(path)
    expect((await eu.get(id))!.data.fields).toEqual({ ...TYPED, next: AS_JSON.at })
  })

  it.each([
    ['a request that only reads them undoes no overlapping write', false, AS_JSON.at],
    ['withLock shows an overlapping write as JSON', true, '1970-01-01T00:00:01.000Z'],
  ])('%s', async (_, isLocked, at) => {
    const slow = pause()
    const { eu, id, ask } = await start({
      '/slow': async (req, res) => {
        await slow.wait()
        const read = () => `${req.session.fields!.at}`
        res.json(isLocked ? await withLock(req.session, read) : read())
      },
    })
    const answer = ask('/slow')
    await slow.arrived
    await eu.update(id, { fields: { at: new Date(1_000) } })
    slow.go()
    expect(await answer).toBe(at)
    expect((await eu.get(id))!.data.fields).toMatchObject({ at: new Date(1_000) })
  })
})
