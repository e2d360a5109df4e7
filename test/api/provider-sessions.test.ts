/** Logins with the session of an identity provider, and back-channel logouts that end them. */
import { EVERY_SID, type LazySession, sessionKey, systemClock } from '@sojourn/core/internal'
import { afterEach, describe, expect, it } from 'vitest'
import { openRegions } from '#support/regions/api-regions.js'
import { isEmbedded } from '#support/regions/entry-point.js'
import { closeOpened, listen, open, refuses } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const subjectKey = 'a key for subjects, of the tests'
const auth = { sid: '08a5019c-17e1-4977' }

describe("logout by the identity provider's sid", () => {
  it.each([
    ['with the subject', 'ada'],
    ['alone', undefined],
  ] as const)(
    'a logout by sid ends the sessions with that sid and no others, when the sid is given %s',
    async (_how, subject) => {
      const eu = await open({ subjectKey })
      const guest = await eu.create({})
      const [created, elevated, laptop, bob] = [
        await eu.create({}, { subject: 'ada', auth }),
        await eu.elevate(guest.id, { subject: 'ada', auth }),
        await eu.create({}, { subject: 'ada', auth: { sid: 'another' } }),
        await eu.create({}, { subject: 'bob' }),
      ]
      const ended = listen(eu, 'ended')
      await until(() => eu.status().head >= 7, 'the records of their subjects')
      expect(ended).toEqual([])
      expect(await eu.endSubject(subject, { sid: auth.sid, reason: 'logout' })).toMatchObject({ ended: 2 })
      expect([await eu.get(created.id), await eu.get(elevated.id)]).toEqual([undefined, undefined])
      expect([await eu.isLive(laptop.handle), await eu.isLive(bob.handle)]).toEqual([true, true])
      await until(() => ended.length === 2, 'the sessions to be ended on the disk')
      expect(await eu.count()).toBe(2)
      expect(await eu.endSubject(subject, { sid: auth.sid })).toMatchObject({ ended: 0 })
      expect(await eu.isLive(laptop.handle)).toBe(true)
      // A new login has another provider session.
      expect(await eu.get((await eu.create({}, { subject: 'ada', auth: { sid: 'a third' } })).id)).toBeDefined()
    },
  )

  it('a logout by an unknown sid ends the sessions of the given subject that have none, and none if no subject is given', async () => {
    const eu = await open({ subjectKey })
    const { handle } = await eu.create({}, { subject: 'ada' })
    expect(await eu.endSubject(undefined, { sid: 'unknown' })).toMatchObject({ ended: 0 })
    expect(await eu.isLive(handle)).toBe(true)
    expect(await eu.endSubject('ada', { sid: 'never given' })).toMatchObject({ ended: 1 })
    expect(await eu.isLive(handle)).toBe(false)
    await refuses(eu.endSubject(undefined, {}), 'INVALID_OPTION', { option: 'subject' })
    await refuses(eu.endSubject(undefined, { sid: '' }), 'INVALID_OPTION', { option: 'subject' })
  })

  it('a logout by an unknown sid leaves the sessions with another sid alone, also when it is repeated', async () => {
    const eu = await open({ subjectKey })
    const [plain, phone] = [await eu.create({}, { subject: 'ada' }), await eu.create({}, { subject: 'ada', auth })]
    for (const ended of [1, 0]) expect(await eu.endSubject('ada', { sid: 'forgotten' })).toMatchObject({ ended })
    expect([await eu.isLive(plain.handle), await eu.isLive(phone.handle)]).toEqual([false, true])
  })

  it('a logout at the provider that names only the user ends all sessions, and refuses older logins', async () => {
    const eu = await open({ subjectKey })
    const time = systemClock.now() - 5_000
    for (const login of [{}, { auth }]) await eu.create({}, { subject: 'ada', ...login })
    await eu.endSubject('bob')
    expect(await eu.endSubject('ada', { sid: EVERY_SID })).toMatchObject({ ended: 2 })
    await refuses(eu.create({}, { subject: 'ada', auth: { time } }), 'INVALID_OPTION', { option: 'auth.sid' })
    for (const login of [{ subject: 'ada' }, { subject: 'bob', auth: { time } }])
      expect(await eu.get((await eu.create({}, login)).id)).toBeDefined()
  })

  it('a step-up without a sid keeps that of the session, which only the middleware can read', async () => {
    const eu = await open({ subjectKey })
    const { id } = await eu.create({}, { subject: 'ada', auth })
    const steppedUp = await eu.elevate(id, { subject: 'ada', auth: { acr: 'gold' } })
    await eu.update(steppedUp.id, { n: 1 })
    const found = (await eu.get(steppedUp.id)) as LazySession<object>
    expect(found.sid).toBe(auth.sid)
    expect(JSON.stringify(found)).not.toContain(auth.sid)
    expect(await eu.endSubject(undefined, auth)).toMatchObject({ ended: 1 })
  })

  it('rebind keeps the id and the login, and ends a session whose user has been logged out since', async () => {
    const eu = await open({ subjectKey, session: { maxPerSubject: 1, atLimit: 'refuse' } })
    const [named, unnamed] = [await eu.create({}, { subject: 'a@shop', device: 'phone', auth }), await eu.create({})]
    const rebound = await eu.elevate(named.id, { subject: 'ada', rebind: true })
    expect({ ...rebound }).toEqual({ ...named, subject: 'ada' })
    expect((await eu.get(named.id))!.subject).toBe('ada')
    await eu.endSubject('bob')
    await refuses(eu.elevate(unnamed.id, { subject: 'bob', rebind: true }), 'SESSION_NOT_FOUND')
    expect(await eu.get(unnamed.id)).toBeUndefined()
    expect(await eu.endSubject(undefined, auth)).toMatchObject({ ended: 1 })
  })

  it('a rebind that keeps the subject and the sid is no login', async () => {
    const eu = await open({ subjectKey })
    const [{ id }, logins] = [await eu.create({}, { subject: 'ada', auth }), listen(eu, 'elevated')]
    for (const subject of ['ada', 'bob']) await eu.elevate(id, { subject, auth, rebind: true })
    await until(() => logins.length > 0, 'the event')
    expect(logins).toHaveLength(1)
  })

  it('a session that is imported without its user ends when it is bound, after an earlier logout', async () => {
    const eu = await open({ subjectKey })
    await eu.endSubject('ada')
    const [ada, bob] = [await eu.create({}, { loggedInAt: 0 }), await eu.create({}, { loggedInAt: 0 })]
    await refuses(eu.elevate(ada.id, { subject: 'ada', rebind: true }), 'SESSION_NOT_FOUND')
    expect(await eu.elevate(bob.id, { subject: 'bob', rebind: true })).toMatchObject({ subject: 'bob' })
  })

  it('a logout by sid matches only the latest login of a session', async () => {
    const eu = await open({ subjectKey })
    const first = await eu.create({}, { subject: 'ada', auth })
    const again = await eu.elevate(first.id, { subject: 'ada', auth: { sid: 'later' } })
    const plain = await eu.elevate((await eu.create({}, { subject: 'ada', auth })).id, { subject: 'ada' })
    expect(await eu.endSubject('ada', { sid: auth.sid })).toMatchObject({ ended: 0 })
    const rotated = await eu.rotate(again.id)
    expect([await eu.isLive(rotated.handle), await eu.isLive(plain.handle)]).toEqual([true, true])
    expect(await eu.endSubject(undefined, { sid: 'later' })).toMatchObject({ ended: 1 })
    expect([await eu.isLive(rotated.handle), await eu.isLive(plain.handle)]).toEqual([false, true])
  })

  it('a logout by sid that arrives before its login makes that login fail', async () => {
    const eu = await open({ subjectKey })
    const time = systemClock.now() - 5_000
    await eu.endSubject(undefined, { sid: auth.sid })
    await refuses(eu.create({}, { subject: 'ada', auth: { ...auth, time } }), 'INVALID_OPTION', { option: 'auth.sid' })
    await refuses(eu.create({}, { auth }), 'INVALID_OPTION', { option: 'auth.sid' })
    expect((await eu.create({}, { subject: 'ada', auth: { sid: '', time } })).subject).toBe('ada')
  })
})

describe('[NET-16] the order of calls that are not awaited', () => {
  it.each([
    ['created', undefined],
    ['elevated', undefined],
    ['created', 'ada'],
    ['elevated', 'ada'],
  ] as const)(
    'a logout by sid ends a session that was %s just before, even if that call was not awaited (subject: %s)',
    async (how, subject) => {
      const eu = await open({ subjectKey })
      const { id } = await eu.create({})
      const made =
        how === 'created' ? eu.create({}, { subject: 'ada', auth }) : eu.elevate(id, { subject: 'ada', auth })
      const ended = eu.endSubject(subject, auth)
      expect(await eu.get((await made).id)).toBeUndefined()
      expect(await ended).toMatchObject({ ended: 1 })
    },
  )

  it('endSubject, a login and endAll take effect in that order, even if they are not awaited', async () => {
    const eu = await open({ subjectKey })
    const ended = eu.endSubject('ada')
    const made = eu.create({}, { subject: 'ada' })
    expect(await eu.endAll()).toBe(1)
    expect(await eu.get((await made).id)).toBeUndefined()
    await ended
  })

  it('endAll ends the sessions that were created just before it, and spares those created just after it', async () => {
    const eu = await open({ subjectKey })
    // The scan begins with the lowest keys, so it reaches these before the journal has them.
    const ids = Array.from({ length: 2_000 }, (_, n) => `id ${n}`).filter((id) => sessionKey(id).startsWith('00'))
    const [laterId, ...earlierIds] = ids
    const earlier = [...earlierIds.map((id) => eu.create({}, { id })), eu.create({})]
    const ended = eu.endAll()
    const later = eu.create({}, { id: laterId })
    expect(await ended).toBe(earlier.length)
    for (const { id } of await Promise.all(earlier)) expect(await eu.get(id)).toBeUndefined()
    expect(await eu.get((await later).id)).toBeDefined()
  })

  it('elevate, endOthers and endHandle take effect in that order, even if they are not awaited', async () => {
    const eu = await open({ subjectKey })
    const [phone, laptop] = [await eu.create({}, { subject: 'ada' }), await eu.create({}, { subject: 'ada' })]
    const ended = [eu.elevate(phone.id, { subject: 'ada' }), eu.endOthers(laptop.id), eu.endHandle(laptop.handle)]
    expect(await Promise.all(ended)).toMatchObject([{}, { ended: 1 }, { ended: 1 }])
  })

  it.each([undefined, 'ada'])(
    'a read finds no session after a logout by sid that was not awaited (subject: %s)',
    async (subject) => {
      const eu = await open({ subjectKey })
      const { id } = await eu.create({}, { subject: 'ada', auth })
      const ended = eu.endSubject(subject, auth)
      expect(await eu.get(id)).toBeUndefined()
      await ended
    },
  )

  it.each([
    ['ada', {}],
    [undefined, auth],
  ])(
    'a login survives an earlier call that ends sessions, even if that call was not awaited',
    async (subject, options) => {
      const eu = await open({ subjectKey })
      const ended = eu.endSubject(subject, options)
      const { id } = await eu.create({}, { subject: 'ada', auth })
      await ended
      expect(await eu.get(id)).toBeDefined()
    },
  )
})

describe('logout by sid across regions', () => {
  it('a logout by sid ends a session that another region created', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    const { id, handle } = await eu.create({}, { subject: 'ada', auth })
    const other = await eu.create({}, { subject: 'ada' })
    await until(() => us.status().sessions === 2 && us.status().tombstones === 1, 'the sessions and whose they are')
    const ended = [listen(eu, 'ended'), listen(us, 'ended')]
    expect(await us.endSubject(undefined, { sid: auth.sid, write: 'all' })).toMatchObject({ ended: 1 })
    expect(await eu.get(id)).toBeUndefined()
    await regions.settled()
    expect(ended.map((all) => all.map(([, body]) => (body as { handle: string }).handle))).toEqual([[handle], [handle]])
    expect([await eu.count(), await us.count(), await eu.isLive(other.handle)]).toEqual([1, 1, true])
  })

  it('a logout by sid ends a session that has not replicated yet, once the regions reconnect', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    await regions.cutAll()
    const { id, handle } = await eu.create({}, { subject: 'ada', auth })
    const other = await eu.create({}, { subject: 'ada' })
    expect(await us.endSubject(undefined, { sid: auth.sid })).toMatchObject({ ended: 0 })
    expect(await eu.get(id)).toBeDefined()
    regions.healAll()
    await regions.settled()
    expect([await eu.isLive(handle), await us.isLive(handle)]).toEqual([false, false])
    await until(async () => (await eu.count()) === 1 && (await us.count()) === 1, 'the session to be ended on the disk')
    expect([await eu.isLive(other.handle), await us.isLive(other.handle)]).toEqual([true, true])
  })

  it.each([auth.sid, EVERY_SID])(
    'a logout ends an older login that a region stores before it hears of the logout: %#',
    async (sid) => {
      await using regions = await openRegions(['eu', 'us'])
      const { eu, us } = regions
      await regions.cutAll()
      const time = systemClock.now() - 5_000
      await us.endSubject('ada', { sid, timeout: '100ms' })
      const loggedOutAt = systemClock.now()
      await until(() => systemClock.now() > loggedOutAt + 1, 'a later millisecond')
      const older = await eu.create({}, { subject: 'ada', auth: { ...auth, time } })
      const later = await eu.create({}, { subject: 'ada', auth })
      regions.healAll()
      await until(async () => !(await eu.isLive(older.handle)) && (await us.isLive(later.handle)), 'the logout')
      expect([await us.isLive(older.handle), await eu.isLive(later.handle)]).toEqual([false, true])
    },
  )

  it('a logout by sid ends no other session of the user, even in a region that has just started', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu } = regions
    await regions.shut('us')
    const phone = await eu.create({}, { subject: 'ada', auth })
    const laptop = await eu.create({}, { subject: 'ada', auth: { sid: 'another' } })
    const us = await regions.reopen('us')
    // A client has waited for the link with its first call.
    if (isEmbedded) expect(us.status().links.eu!.state).toBe('down')
    await us.endSubject('ada', { sid: auth.sid })
    await regions.settled()
    expect([await eu.isLive(phone.handle), await eu.isLive(laptop.handle)]).toEqual([false, true])
  })

  it('a logout by sid at level majority is seen by every later majority read, whichever region has the session', async () => {
    await using regions = await openRegions(['eu', 'us', 'ap'])
    const { eu, us, ap } = regions
    await regions.cut('eu', 'us')
    await regions.cut('us', 'ap')
    const { id } = await eu.create({}, { subject: 'ada', auth, write: 'majority' })
    await regions.cut('eu', 'ap')
    regions.heal('us', 'ap')
    await until(() => us.status().links.ap!.state === 'live' && ap.status().links.us!.state === 'live', 'the link')
    await us.endSubject(undefined, { sid: auth.sid, write: 'majority' })
    expect(await ap.get(id, { read: 'majority' })).toBeUndefined()
  })
})
