/** The JSON text of a session, beside that of express-session with its own store. */
import { createServer } from 'node:http'
import type { AnyData } from '@sojourn/core'
import express from 'express'
import expressSession from 'express-session'
import { SojournStore } from 'sojourn'
import { session } from 'sojourn/express'
import { expect, it, onTestFinished } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { regionOfTest, sessionApp } from '#support/adapters/session-app.js'
import { anyObject, moveAnything } from '#support/documents/key-moves.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'

/** Returns the text that each of a browser's requests finds. Each makes random changes, and some save twice. */
const textsWith = async (middleware: AnyData): Promise<string[]> => {
  const app = express().use(middleware)
  app.get('/:seed', async (req: AnyData, res) => {
    const { cookie: _, ...found } = req.session
    const text = JSON.stringify(found)
    const random = seeded(Number(req.params.seed))
    req.session.form ??= anyObject(random)
    moveAnything(random, req.session.form)
    if (random.below(3) === 0) await new Promise((resolve) => req.session.save(resolve))
    moveAnything(random, req.session.form)
    const field = ['theme', 'language', 'answers'][random.below(3)]!
    delete req.session[field]
    req.session[field] = 1
    res.json(text)
  })
  const { url, stop } = await serving(createServer(app).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  const browser = new Browser()
  const texts: string[] = []
  for (let seed = 1; seed <= 20 + runs(100); seed++) texts.push(await browser.json('GET', `${url}/${seed}`))
  return texts
}

it('SojournStore and the middleware give each request the text that express-session gives', async () => {
  const { sessions } = await regionOfTest()
  const options = { secret: 'a secret', resave: false, saveUninitialized: false }
  const expected = await textsWith(expressSession(options))
  expect(await textsWith(expressSession({ ...options, store: new SojournStore({ sessions }) }))).toEqual(expected)
  expect(await textsWith(session({ sessions }))).toEqual(expected)
})

it("a request that only moves a key saves that, and express-session's cookie stays first", async () => {
  const { url, sessions } = await sessionApp({
    '/set': ({ session }) => Object.assign(session, { tea: 1, milk: 2 }),
    '/move': ({ session }) => delete session.tea && Object.assign(session, { tea: 1 }),
  })
  const browser = new Browser()
  for (const path of ['/set', '/move']) await browser.json('GET', url + path)
  expect(Object.keys(await browser.json('GET', url))).toEqual(['milk', 'tea'])
  const store = new SojournStore({ sessions })
  await store.set('id', { cookie: new expressSession.Cookie(), tea: 1, milk: 2 } as never)
  expect(Object.keys((await store.get('id'))!)).toEqual(['cookie', 'tea', 'milk'])
})
