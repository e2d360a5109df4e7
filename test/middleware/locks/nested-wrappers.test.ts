/** Several `store.lock` around one middleware of express-session. */
import { createServer } from 'node:http'
import express from 'express'
import expressSession from 'express-session'
import { SojournStore } from 'sojourn'
import { expect, it, onTestFinished, vi } from 'vitest'
import { serving } from '#support/adapters/answers.js'
import { Browser } from '#support/adapters/browser.js'
import { login, show } from '#support/adapters/express-app.js'
import { regionOfTest } from '#support/adapters/session-app.js'

it('a request takes the lock of an outer wrapper, although an inner one does not apply to it', async () => {
  const { sessions } = await regionOfTest()
  const store = new SojournStore({ sessions })
  const middleware = expressSession({ store, secret: 'a secret', resave: false, saveUninitialized: false })
  const app = express().use(store.lock(store.lock(middleware, { when: () => false })))
  const { url, stop } = await serving(createServer(app.get('/login', login).get('/', show)).listen(0, '127.0.0.1'))
  onTestFinished(async () => void (await stop()))
  const browser = new Browser()
  await browser.json('GET', `${url}/login`)
  const turn = vi.spyOn(sessions, 'turn')
  expect(await browser.json('GET', url)).toMatchObject({ user: 'ada' })
  expect(turn).toHaveBeenCalled()
})
