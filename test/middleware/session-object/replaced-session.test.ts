/** A session object that the app keeps after `regenerate`, `destroy` or `reload` has replaced it. */
import { SessionMiddleware } from '@sojourn/middleware'
import { describe, expect, it, vi } from 'vitest'
import { type Change, outcomeOf, set } from '#support/adapters/outcome.js'
import { type Handler, regionOfTest } from '#support/adapters/session-app.js'

describe('session objects that the app keeps', () => {
  const ADA = { user: { name: 'ada' }, cart: ['tea'] }
  const upon =
    (call: string, change: Change, ...args: unknown[]): Handler =>
    async (req) => {
      const held = req.session
      await held[call](...args)
      await change(held, req)
    }
  const copy: Change = (held, req) => Object.assign(req.session, held)
  const cloneValues: Change = (held) => Object.assign(Object.create(Object.getPrototypeOf(held)), held)
  const changeClone: Change = (held) =>
    set({ user: 'bob' })(Object.create(null, Object.getOwnPropertyDescriptors(held))).cart.push('jam')

  it.each<[string, Handler, object, string[]]>([
    ['stays readable, and passes nothing on by itself', upon('regenerate', (held) => JSON.stringify(held)), {}, []],
    ['can be copied', upon('regenerate', copy), { user: 'ada', cart: ['tea'] }, []],
    [
      'passes a write on at once',
      upon('regenerate', (held, req) => set({ b: set({ a: 1 })(held) && req.session.a })(held)),
      { a: 1, b: 1 },
      [],
    ],
    [
      'passes on a change inside a field',
      upon('regenerate', ({ cart }) => cart.push('jam')),
      { cart: ['tea', 'jam'] },
      [],
    ],
    ['passes on a deletion', upon('regenerate', (held) => delete held.cart, ['user', 'cart']), { user: 'ada' }, []],
    [
      'passes on a write through a proxy',
      upon('regenerate', (held) => set({ a: 1 })(new Proxy(held, {}))),
      { a: 1 },
      [],
    ],
    ['passes on nothing when it is cloned', upon('regenerate', cloneValues), {}, []],
    ["passes on no clone's changes", upon('regenerate', changeClone), {}, []],
    ['undoes no logout', upon('destroy', set({ user: 'ada' })), {}, ['ended']],
    ['saves after reload', upon('reload', (held) => set({ cart: [] })(held).save()), { user: 'ada', cart: [] }, []],
  ])(
    'a session object that the app keeps after regenerate, destroy or reload stays usable: it %s',
    async (_, route, ...outcome) => {
      expect((await outcomeOf({ ...ADA, user: 'ada' }, route)).slice(0, 2)).toEqual(outcome)
    },
  )

  /** The steps of a request after its first `regenerate`. */
  const STEPS: Record<string, Change> = {
    copy,
    'copy shallowly': (held, req) => set({ order: { ...held.order } })(req.session),
    rename: (held, req) => set({ draft: held.order })(req.session),
    'copy a part': (held, req) => set({ draft: { items: held.order.items } })(req.session),
    edit: (_, { session }) => (session.draft ?? session.order).items.push('jam'),
    'edit the old': (held) => held.order.items.push('jam'),
    delete: (_, { session }) => delete session.order && delete session.draft,
    save: (_, { session }) => session.save(),
    regenerate: (_, { session }) => session.regenerate(),
    destroy: (_, { session }) => session.destroy(),
    'assign to the old': set({ a: 1 }),
    'delete in the old': (held) => delete held.a,
  }
  const EDITED = { items: ['tea', 'jam'] }

  it.each<[string, object, string[]]>([
    ['copy, edit', { order: EDITED }, []],
    ['copy, edit, regenerate', {}, []],
    ['copy, save, edit, destroy', {}, []],
    ['copy, edit, delete', {}, []],
    ['copy, save, edit, delete', {}, []],
    ['rename, edit', { draft: EDITED }, []],
    ['rename, edit, delete', {}, []],
    ['copy shallowly, edit, delete', {}, ['ended']],
    ['copy a part, edit', { draft: EDITED }, ['ended']],
    ['edit the old, save, edit, regenerate', {}, []],
    ['regenerate, edit the old', {}, ['ended']],
    ['regenerate, assign to the old', { a: 1 }, []],
    ['regenerate, assign to the old, delete in the old', {}, []],
  ])('a change inside an old field brings back no data that the app has discarded: %s', async (steps, ...outcome) => {
    const route = upon('regenerate', async (held, req) => {
      for (const step of steps.split(', ')) await STEPS[step]!(held, req)
    })
    expect((await outcomeOf({ order: { items: ['tea'] } }, route)).slice(0, 2)).toEqual(outcome)
  })

  it('a change inside the user object of a replaced session does not revive the login', async () => {
    const { sessions } = await regionOfTest()
    const { id } = await sessions.create(ADA)
    const onDropped = vi.fn()
    const middleware = new SessionMiddleware({ sessions, subject: (data) => data.user?.name, onDropped })
    const visit = await middleware.open({ headers: { cookie: `__Host-sid=${id}` } }, () => {})
    const held = visit.session
    await held.regenerate()
    held.user.lastSeen = 1
    await visit.close()
    expect([await sessions.count(), onDropped.mock.calls]).toEqual([0, [['ended']]])
  })
})
