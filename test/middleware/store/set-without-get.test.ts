/** A save of a session object that `SojournStore` has not returned. */
import { SojournStore } from '@sojourn/middleware/express'
import session from 'express-session'
import { afterEach, expect, it } from 'vitest'
import { closeOpened, regionsOf } from '#support/adapters/express-app.js'

afterEach(closeOpened)

it('a save that has not read its live session replaces it', async () => {
  const { eu } = await regionsOf(['eu'])
  const store = new SojournStore({ sessions: eu })
  await store.set('a', { cookie: new session.Cookie(), user: 'ada' })
  await store.set('a', { cookie: new session.Cookie(), views: 1 })
  expect(Object.keys((await store.get('a'))!)).toEqual(['cookie', 'views'])
})
