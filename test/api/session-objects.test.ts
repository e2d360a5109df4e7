/**
 * Objects in sessions, through all interfaces: assigning one replaces it, changes belong to the changed object, and
 * carts created concurrently lose nothing.
 */
import type { RequestHandler } from 'express'
import { afterEach, describe, expect, it } from 'vitest'
import { Browser } from '#support/adapters/browser.js'
import { closeOpened, gate, overtake, pause, regionsOf, serve, show } from '#support/adapters/express-app.js'

afterEach(closeOpened)

interface Held {
  user?: { id: number; name?: string; admin?: boolean; seen?: number }
  cart?: Record<string, number>
}

describe('objects in two regions', () => {
  /** Both regions act during a partition. Returns what each shows afterwards. */
  const atOneTime = async (start: Held, one: (draft: Held) => void, two: (draft: Held) => void) => {
    const regions = await regionsOf(['eu', 'us'])
    const { eu, us } = regions
    const { id } = await eu.create<Held>(start)
    await regions.settled()
    await regions.cutAll()
    await eu.update<Held>(id, one)
    await us.update<Held>(id, two)
    await regions.healAll()
    await regions.settled()
    const [inEu, inUs] = [(await eu.get<Held>(id))!.data, (await us.get<Held>(id))!.data]
    expect(inEu).toEqual(inUs)
    return inEu
  }
  const ada = { id: 1, name: 'ada', admin: true }
  const bob = { id: 2, name: 'bob' }

  it('[DOC-6] concurrent logins in two regions leave one complete user object', async () => {
    const login = (user: typeof bob) => (draft: Held) => {
      draft.user = user
    }
    expect([ada, bob]).toContainEqual((await atOneTime({}, login(ada), login(bob))).user)
    expect([ada, bob]).toContainEqual((await atOneTime({ user: { id: 9, seen: 1 } }, login(ada), login(bob))).user)
  })

  it('an edit of a user object is dropped if that object is concurrently deleted or replaced', async () => {
    const see = (draft: Held) => {
      draft.user!.seen = 5
    }
    const logout = (draft: Held) => {
      delete draft.user
    }
    expect(await atOneTime({ user: ada }, logout, see)).toEqual({})
    expect(await atOneTime({ user: ada }, (draft) => void Object.assign(draft, { user: bob }), see)).toEqual({
      user: bob,
    })
  })

  it('carts that two regions create concurrently merge into one', async () => {
    const add = (item: string) => (draft: Held) => {
      draft.cart ??= {}
      draft.cart[item] = 1
    }
    expect(await atOneTime({}, add('tea'), add('milk'))).toEqual({ cart: { tea: 1, milk: 1 } })
  })

  it('[DOC-9] only one of two concurrent edits inside an atomic object wins', async () => {
    const regions = await regionsOf(['eu', 'us'], { session: { atomic: ['/user'] } })
    const { eu, us } = regions
    const { id } = await eu.create<Held>({ user: ada })
    await regions.settled()
    await regions.cutAll()
    await eu.update<Held>(id, { user: { seen: 1 } })
    await us.update<Held>(id, (draft) => {
      draft.user!.name = 'Ada'
    })
    await regions.healAll()
    await regions.settled()
    const { user } = (await eu.get<Held>(id))!.data
    expect([
      { ...ada, seen: 1 },
      { ...ada, name: 'Ada' },
    ]).toContainEqual(user)
    // Also by a region that does not know that it is atomic.
    const other = await regionsOf(['ap'])
    const made = await other.ap.create<Held>({ user: ada }, { atomic: ['/user'] })
    await other.ap.update<Held>(made.id, { user: { seen: 2 } })
    expect((await other.ap.increment(made.id, '/user/seen', 3)).data).toEqual({ user: { ...ada, seen: 5 } })
    await other.ap.update(made.id, { user: { admin: null } })
    expect((await other.ap.get(made.id))?.data).toEqual({ user: { id: 1, name: 'ada', seen: 5 } })
  })
})

describe('objects in concurrent requests of one region', () => {
  type User = NonNullable<Held['user']>
  const held = (req: Parameters<RequestHandler>[0]) =>
    req.session as unknown as { fields: { user?: User; cart?: object } }
  const begin: RequestHandler = (req, res) => {
    Object.assign(req.session, { fields: { user: { id: 1, name: 'ada', admin: true } } })
    res.json({})
  }

  it("a slow request's edit of the previous user does not appear in the new user", async () => {
    const { eu } = await regionsOf(['eu'])
    const slow = pause()
    const see: RequestHandler = async (req, res) => {
      await slow.wait()
      held(req).fields.user!.seen = 5
      res.json({})
    }
    const switchUser: RequestHandler = (req, res) => {
      held(req).fields.user = { id: 2, name: 'bob' }
      res.json({})
    }
    const { url, errors } = await serve(eu, { '/begin': begin, '/see': see, '/switch': switchUser, '/': show })
    const { browser } = await overtake(url, slow, ['/begin', '/see', '/switch'])
    expect((await browser.json('GET', url)).fields).toEqual({ user: { id: 2, name: 'bob' } })
    expect(errors).toEqual([])
  })

  it('[DOC-6] two requests that each assign a user leave one complete user, not a mixture', async () => {
    const { eu } = await regionsOf(['eu'])
    const both = gate(2)
    const switchTo: RequestHandler = async (req, res) => {
      await both()
      held(req).fields.user = req.query.admin ? { id: 2, admin: true } : { id: 3, name: 'bob' }
      res.json({})
    }
    const { url } = await serve(eu, { '/begin': begin, '/switch': switchTo, '/': show })
    const browser = new Browser()
    await browser.json('GET', `${url}/begin`)
    await Promise.all(['', '?admin=1'].map((query) => browser.json('GET', `${url}/switch${query}`)))
    const { user } = (await browser.json('GET', url)).fields
    expect([
      { id: 2, admin: true },
      { id: 3, name: 'bob' },
    ]).toContainEqual(user)
  })

  it('declared carts that concurrent requests create merge into one', async () => {
    const { eu } = await regionsOf(['eu'])
    const all = gate(3)
    const add: RequestHandler = async (req, res) => {
      await all()
      held(req).fields.cart = { [String(req.params.item)]: 1 }
      res.json({})
    }
    const { url } = await serve(eu, { '/begin': begin, '/add/:item': add, '/': show }, { merge: ['/fields'] })
    const browser = new Browser()
    await browser.json('GET', `${url}/begin`)
    await Promise.all(['tea', 'milk', 'rice'].map((item) => browser.json('GET', `${url}/add/${item}`)))
    expect((await browser.json('GET', url)).fields.cart).toEqual({ tea: 1, milk: 1, rice: 1 })
  })
})
