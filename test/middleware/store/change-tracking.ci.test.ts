/** `SojournStore` remembers what it has stored of each session object, and saves only the changes. */
import { SojournStore } from '@sojourn/middleware/express'
import session from 'express-session'
import { afterEach, describe, expect, it } from 'vitest'
import { closeOpened, regionsOf } from '#support/adapters/express-app.js'

afterEach(closeOpened)

describe('tracking a session object', () => {
  it('two stores that save the same session object each track its changes separately', async () => {
    const [{ eu }, { us }] = [await regionsOf(['eu']), await regionsOf(['us'])]
    const [one, other] = [new SojournStore({ sessions: eu }), new SojournStore({ sessions: us })]
    await one.set('a', { cookie: new session.Cookie(), user: 'ada' })
    const held = (await one.get('a'))!
    await eu.update('a', { theirs: 1 })
    for (const views of [1, 2]) {
      held.views = views
      await one.set('a', held)
      await other.set('a', held)
    }
    expect((await eu.get('a'))?.data).toMatchObject({ user: 'ada', views: 2, theirs: 1 })
    expect((await us.get('a'))?.data).toMatchObject({ user: 'ada', views: 2 })
  })

  it('SojournStore saves only the changes of a session object, even if the object is frozen', async () => {
    const { eu } = await regionsOf(['eu'])
    const store = new SojournStore({ sessions: eu })
    const held = Object.freeze({ cookie: new session.Cookie(), user: 'ada' })
    await store.set('a', held)
    await eu.update('a', { theirs: 1 })
    await store.set('a', held)
    expect((await eu.get('a'))?.data).toMatchObject({ user: 'ada', theirs: 1 })
  })
})
