/** Handles, logins, id rotation and the sessions of a subject, through the session API. */
import {
  type EndReason,
  type SessionApi,
  type SessionHandles,
  type SubjectSession,
  sessionKey,
  systemClock,
  withContext,
} from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'
import { afterEach, describe, expect, it } from 'vitest'
import { isSharded } from '#support/regions/entry-point.js'
import { openRegions } from '#support/regions/region.js'
import { closeOpened, HOUR, listen, MINUTE, open, openStepped, refuses } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const subjectKey = 'a key for subjects, of the tests'
const IDLE = { idleTimeout: '20m', maxLifetime: '1h', touchGranularity: 0 } as const

const listed = async (
  sessions: Pick<SessionApi, 'sessionsOf'>,
  subject: string | number,
): Promise<SubjectSession[]> => {
  const all: SubjectSession[] = []
  for await (const each of sessions.sessionsOf(subject)) all.push(each)
  return all
}

const handlesOf = async (sessions: Replica, subject: string): Promise<string[]> =>
  (await listed(sessions, subject)).map(({ handle }) => handle)

describe('handles and ids', () => {
  it("a generated id consists of a locator and a secret, and the session's handle is the hash of the locator", async () => {
    const eu = await open()
    const made = await eu.create({ n: 1 })
    expect(made.id).toMatch(/^[\w-]{22}\.[\w-]{22}$/)
    expect(made.handle).toMatch(/^[0-9a-f]{32}$/)
    expect(made.handle).toBe(sessionKey(made.id))
    const [locator] = made.id.split('.')
    expect(sessionKey(`${locator}.${'x'.repeat(22)}`)).toBe(made.handle)
    const answers = [await eu.get(made.id), await eu.touch(made.id), await eu.update(made.id, { n: 2 })]
    for (const session of answers) expect(session).toMatchObject({ id: made.id, handle: made.handle })
    const chosen = await eu.create({}, { id: 'chosen by middleware' })
    expect(chosen.handle).toBe(sessionKey('chosen by middleware'))
  })

  it('[WEB-3] a login gets the secret that middleware chose, if that is valid', async () => {
    const eu = await open({ subjectKey })
    const { id } = await eu.create({})
    const nextId = `${id.slice(0, 22)}.${'A'.repeat(22)}`
    const chosen = withContext({ subject: 'ada' }, { nextId })
    expect((await eu.elevate(id, chosen)).id).toBe(nextId)
    const invalid = withContext({ subject: 'ada' }, { nextId: 'short' })
    expect((await eu.elevate(nextId, invalid)).id).toMatch(/^[\w-]{22}\.[\w-]{22}$/)
  })

  it('ending the predecessor of a step-up fails after a logout, but not after a displacement', async () => {
    const eu = await open({ subjectKey })
    const forSuccessor = withContext({ reason: 'rotated' } as const, { hasSuccessor: true })
    const endedBy = async (reason: EndReason) => {
      const { id } = await eu.create({}, { subject: 'ada' })
      await eu.end(id, { reason })
      return id
    }
    for (const reason of ['logout', 'revoked', 'reused'] as const)
      await refuses(eu.end(await endedBy(reason), forSuccessor), 'SESSION_NOT_FOUND')
    for (const reason of ['displaced', 'rotated'] as const)
      expect(await eu.end(await endedBy(reason), forSuccessor)).toBe(false)
    const live = await eu.create({}, { subject: 'ada' })
    expect([await eu.end(live.id, forSuccessor), await eu.get(live.id)]).toEqual([true, undefined])
    const revoked = await eu.create({}, { subject: 'ada' })
    await eu.endSubject('ada')
    await refuses(eu.end(revoked.id, forSuccessor), 'SESSION_NOT_FOUND')
  })

  it.each(['endOldest', 'refuse'] as const)('with %s, a session and its successor are one device', async (atLimit) => {
    const [eu, clock] = await openStepped({ subjectKey, session: { maxPerSubject: 2, atLimit } })
    const logIn = (subject: string, firstHandle?: string) => {
      clock.advance(1)
      return eu.create({}, withContext({ subject }, { firstHandle }))
    }
    const phone = await logIn('ada')
    const laptop = await logIn('ada')
    const successor = await logIn('ada', laptop.handle)
    // The limit is checked in the background, in the order of the logins. So wait until it has acted for another user.
    const oldest = await logIn('bob')
    await logIn('bob')
    if (atLimit === 'refuse') await refuses(logIn('ada'), 'SUBJECT_LIMIT')
    else await logIn('bob').then(() => until(async () => !(await eu.isLive(oldest.handle)), 'the displacement'))
    await eu.end(laptop.id, { reason: 'rotated' })
    expect((await listed(eu, 'ada')).map(({ handle, firstHandle }) => [handle, firstHandle])).toEqual([
      [phone.handle, undefined],
      [successor.handle, laptop.handle],
    ])
    const states: SessionHandles[] = [successor, (await eu.get(successor.id))!, await eu.update(successor.id, { n: 1 })]
    for (const { firstHandle } of states) expect(firstHandle).toBe(laptop.handle)
  })

  it('[WEB-3] a step-up that moves an adopted session names it as the first of its device', async () => {
    const eu = await open({ subjectKey })
    const adopted = await eu.create({}, { id: 'an id of express-session', subject: 'ada' })
    const { handle } = await eu.elevate(adopted.id, { subject: 'ada' })
    expect(await listed(eu, 'ada')).toMatchObject([{ handle, firstHandle: adopted.handle }])
  })

  it('an id with the right locator and a wrong secret does not open the session in any call', async () => {
    const eu = await open({ subjectKey })
    const { id, handle } = await eu.create({ n: 1 }, { subject: 'ada' })
    const wrong = `${id.slice(0, 22)}.${'A'.repeat(22)}`
    expect(sessionKey(wrong)).toBe(handle)
    expect(await eu.get(wrong)).toBeUndefined()
    expect(await eu.touch(wrong)).toBeUndefined()
    expect(await eu.end(wrong)).toBe(false)
    await refuses(eu.update(wrong, { n: 2 }), 'SESSION_NOT_FOUND')
    await refuses(eu.increment(wrong, '/n'), 'SESSION_NOT_FOUND')
    await refuses(eu.rotate(wrong), 'SESSION_NOT_FOUND')
    await refuses(eu.elevate(wrong, { subject: 'eve' }), 'SESSION_NOT_FOUND')
    await refuses(eu.endOthers(wrong), 'SESSION_NOT_FOUND')
    expect(await eu.get(id)).toMatchObject({ data: { n: 1 }, subject: 'ada' })
  })

  it('an integer subject is the same as its text form, and other numbers are refused as subjects', async () => {
    const eu = await open({ subjectKey })
    const { handle } = await eu.create({}, { subject: '7' })
    expect(await listed(eu, 7)).toMatchObject([{ handle }])
    await refuses(eu.endSubject(Number.NaN), 'INVALID_OPTION', { option: 'subject' })
    expect(await eu.endSubject(7)).toMatchObject({ ended: 1 })
  })

  it('a session reports its last use, and has no device or authentication details without a subject', async () => {
    const [eu, clock] = await openStepped({ session: IDLE })
    const made = await eu.create({})
    expect([made.subject, made.device, made.auth]).toEqual([undefined, undefined, undefined])
    expect(Math.abs(made.lastUsedAt - made.createdAt)).toBeLessThan(MINUTE)
    clock.advance(5 * MINUTE)
    const touched = (await eu.touch(made.id))!
    expect(touched.lastUsedAt).toBeGreaterThanOrEqual(made.lastUsedAt + 5 * MINUTE)
    expect((await eu.get(made.id))!.lastUsedAt).toBe(touched.lastUsedAt)
  })

  it('isLive tells whether the session with a given handle is live in this region', async () => {
    const [eu, clock] = await openStepped({ session: IDLE })
    const [one, other] = [await eu.create({}), await eu.create({}, { idleTimeout: '1m' })]
    expect([await eu.isLive(one.handle), await eu.isLive(other.handle)]).toEqual([true, true])
    clock.advance(MINUTE)
    expect([await eu.isLive(one.handle), await eu.isLive(other.handle)]).toEqual([true, false])
    await eu.end(one.id)
    expect(await eu.isLive(one.handle)).toBe(false)
    expect(await eu.isLive('0'.repeat(32))).toBe(false)
    for (const handle of ['', 'x', 'F'.repeat(32)]) expect(await eu.isLive(handle)).toBe(false)
    await refuses(eu.isLive(one.id), 'INVALID_OPTION', { option: 'handle' })
  })
})

describe('create with a subject', () => {
  it('create stores the subject, the device and the authentication details', async () => {
    const eu = await open({ subjectKey })
    const time = Date.now() - 5_000
    const auth = { time, acr: 'aal2', amr: ['pwd', 'otp'] }
    const { id } = await eu.create({ n: 1 }, { subject: 'ada@example.net', device: 'Firefox on Linux', auth })
    expect(await eu.get(id)).toMatchObject({ subject: 'ada@example.net', device: 'Firefox on Linux', auth })
  })

  it('create sets auth.time to now by default, and never to a future time', async () => {
    const [eu, clock] = await openStepped({ subjectKey })
    const before = clock.now()
    const { auth } = await eu.create({}, { subject: 'ada' })
    expect(auth!.time).toBeGreaterThanOrEqual(before)
    expect(Object.keys(auth!)).toEqual(['time'])
    await refuses(eu.create({}, { subject: 'ada', auth: { time: clock.now() + HOUR } }), 'INVALID_OPTION', {
      option: 'auth.time',
    })
    // The provider's clock is a little ahead.
    const ahead = await eu.create({}, { subject: 'ada', auth: { time: clock.now() + 2_000 } })
    expect(ahead.auth!.time).toBeLessThanOrEqual(clock.now())
  })

  it('create refuses an invalid subject, device or method, without repeating the subject in the message', async () => {
    const eu = await open({ subjectKey })
    const subject = 'x'.repeat(257)
    await refuses(eu.create({}, { subject: 'x\ud800' }), 'INVALID_OPTION', { option: 'subject' })
    await refuses(eu.elevate('nobody has it', undefined as never), 'INVALID_OPTION', { option: 'subject' })
    const refused = eu.create({}, { subject }).catch((error: unknown) => error)
    expect(await refused).toMatchObject({ code: 'INVALID_OPTION', option: 'subject' })
    expect(String(await refused)).not.toContain('xxx')
    for (const [options, option] of [
      [{ subject: '' }, 'subject'],
      [{ subject: 'ada', device: 5 as never }, 'device'],
      [{ subject: 'ada', auth: { acr: 5 as never } }, 'auth.acr'],
      [{ subject: 'ada', auth: { amr: [{}] as never } }, 'auth.amr.0'],
      [{ subject: 'ada', auth: { amr: Array(17).fill('pwd') as string[] } }, 'auth.amr'],
    ] as const)
      await refuses(eu.create({}, options), 'INVALID_OPTION', { option })
    await refuses(eu.endSubject(''), 'INVALID_OPTION', { option: 'subject' })
    await refuses(listed(eu, ''), 'INVALID_OPTION', { option: 'subject' })
    expect(await eu.count()).toBe(0)
  })

  it('an id passed as a handle or as a write position is refused, and the message does not repeat it', async () => {
    const eu = await open({ subjectKey })
    const { id } = await eu.create({}, { subject: 'ada' })
    const calls = [
      () => eu.endHandle(id),
      () => eu.isLive(id),
      () => eu.endSubject('ada', { except: [id] }),
      () => eu.get(id, { after: id }),
    ]
    for (const call of calls) {
      const error = await call().then(
        () => expect.unreachable('it was taken'),
        (reason: unknown) => reason as Error,
      )
      expect(error).toMatchObject({ code: 'INVALID_OPTION' })
      expect(error.message).not.toContain(id.slice(0, 8))
    }
  })

  it('calls with a subject are refused if no subject key is configured', async () => {
    const eu = await open()
    const { id } = await eu.create({})
    await refuses(eu.create({}, { subject: 'ada' }), 'INVALID_OPTION', { option: 'subject' })
    await refuses(eu.elevate(id, { subject: 'ada' }), 'INVALID_OPTION', { option: 'subject' })
    await refuses(listed(eu, 'ada'), 'INVALID_OPTION', { option: 'subject' })
    await refuses(eu.endSubject('ada'), 'INVALID_OPTION', { option: 'subject' })
  })
})

describe('elevate', () => {
  it('elevate binds the session to a subject under a new id, keeps its handle, and invalidates the old id at once', async () => {
    const [eu, clock] = await openStepped({ subjectKey, session: IDLE })
    const made = await eu.create({ cart: { tea: 1 } })
    clock.advance(15 * MINUTE)
    const auth = { acr: 'aal1', amr: ['pwd'] }
    const login = await eu.elevate(made.id, { subject: 'ada', device: 'phone', auth, maxLifetime: '10m' })
    expect(login.id).not.toBe(made.id)
    expect(login).toMatchObject({
      handle: made.handle,
      data: { cart: { tea: 1 } },
      subject: 'ada',
      device: 'phone',
      auth,
    })
    expect(login.auth!.time).toBeGreaterThanOrEqual(made.createdAt + 15 * MINUTE)
    expect(login.createdAt).toBe(made.createdAt)
    expect(await eu.get(made.id)).toBeUndefined()
    await refuses(eu.elevate(made.id, { subject: 'ada' }), 'SESSION_NOT_FOUND')
    await eu.touch(login.id)
    clock.advance(10 * MINUTE)
    expect(await eu.get(login.id)).toBeUndefined()
  })

  it('elevate moves a session with a middleware-chosen id to a new handle', async () => {
    const eu = await open({ subjectKey })
    const made = await eu.create({ n: 1 }, { id: 'chosen by middleware' })
    const login = await eu.elevate(made.id, { subject: 'ada' })
    expect(login).toMatchObject({ data: { n: 1 }, subject: 'ada' })
    expect(login.handle).not.toBe(made.handle)
    expect(await eu.get(made.id)).toBeUndefined()
    expect(await handlesOf(eu, 'ada')).toEqual([login.handle])
  })

  it('elevate keeps nothing of the previous login when it logs another user in', async () => {
    const eu = await open({ subjectKey })
    const first = await eu.create({}, { subject: 'ada', device: 'phone' })
    const second = await eu.elevate(first.id, { subject: 'eve' })
    expect([second.subject, second.device]).toEqual(['eve', undefined])
    // A handle that was given out, for example in a token, must not stand for another user's session.
    expect(second.handle).not.toBe(first.handle)
    expect(await eu.isLive(first.handle)).toBe(false)
    expect([await handlesOf(eu, 'ada'), await handlesOf(eu, 'eve')]).toEqual([[], [second.handle]])
  })
})

describe('rotate', () => {
  it('[CRED-2] concurrent calls of rotate each return a working id, up to the number of ids that a session can hold', async () => {
    const eu = await open()
    const { id } = await eu.create({})
    const tabs = await Promise.all(Array.from({ length: 128 }, () => eu.rotate(id, { grace: '10m' })))
    await refuses(eu.rotate(id, { grace: '10m' }), 'OVERLOADED')
    expect(await Promise.all([id, ...tabs.map((tab) => tab.id)].map((each) => eu.get(each)))).not.toContain(undefined)
  })

  it('rotate issues a new id for the same session, and by default invalidates the old one at once', async () => {
    const eu = await open()
    const old = await eu.create({ n: 1 })
    const emitted = listen(eu, 'reused')
    const rotated = await eu.rotate(old.id)
    expect(rotated).toMatchObject({ handle: old.handle, data: { n: 1 }, createdAt: old.createdAt })
    expect(rotated.id).not.toBe(old.id)
    expect(emitted).toEqual([])
    expect(await eu.get(old.id)).toBeUndefined()
    expect(emitted).toEqual([['reused', { handle: old.handle, origin: 'local' }]])
    expect(await eu.get(rotated.id)).toMatchObject({ data: { n: 1 } })
    expect(await eu.count()).toBe(1)
  })

  it('after a rotation with a grace period, both ids open the session until that period ends', async () => {
    const [eu, clock] = await openStepped({ session: IDLE })
    const old = await eu.create({ n: 0 })
    const emitted = listen(eu, 'reused')
    const rotated = await eu.rotate(old.id, { grace: '10m' })
    await eu.increment(old.id, '/n')
    await eu.increment(rotated.id, '/n')
    expect([(await eu.get(old.id))!.data, (await eu.get(rotated.id))!.data]).toEqual([{ n: 2 }, { n: 2 }])
    clock.advance(10 * 60_000)
    expect(emitted).toEqual([])
    expect(await eu.get(old.id)).toBeUndefined()
    await refuses(eu.increment(old.id, '/n'), 'SESSION_NOT_FOUND')
    expect(emitted.length).toBeGreaterThan(0)
    expect(await eu.get(rotated.id)).toMatchObject({ data: { n: 2 } })
  })

  it('rotating the old id again cannot extend its grace period', async () => {
    const [eu, clock] = await openStepped({ session: IDLE })
    const { id } = await eu.create({})
    await eu.rotate(id, { grace: '10m' })
    clock.advance(5 * 60_000)
    const second = await eu.rotate(id, { grace: '1h' })
    clock.advance(5 * 60_000)
    expect(await eu.get(id)).toBeUndefined()
    expect(await eu.get(second.id)).toBeDefined()
  })

  it("with reuse: 'end', using a replaced id after its grace period ends the session", async () => {
    const eu = await open({ reuse: 'end' })
    const { id, handle } = await eu.create({})
    const ended = listen(eu, 'ended')
    const rotated = await eu.rotate(id)
    expect(await eu.get(rotated.id)).toBeDefined()
    expect(await eu.get(id)).toBeUndefined()
    await until(() => ended.length > 0, 'the end')
    expect(ended).toEqual([['ended', { handle, origin: 'local', reason: 'reused' }]])
    await until(async () => (await eu.get(rotated.id)) === undefined, 'the end to be seen')
  })
})

describe('the sessions of a subject', () => {
  it("a subject's sessions are listed with device, region and times, but without ids or data", async () => {
    const eu = await open({ subjectKey })
    const auth = { time: systemClock.now() - HOUR, acr: 'aal2', amr: ['pwd'] }
    const one = await eu.create({ secret: 1 }, { subject: 'ada', device: 'phone', auth })
    const other = await eu.create({}, { subject: 'ada' })
    await eu.create({}, { subject: 'eve' })
    await eu.create({})
    const all = await listed(eu, 'ada')
    const { createdAt, lastUsedAt, expiresAt } = one
    const times = { createdAt, lastUsedAt, expiresAt, loggedInAt: expect.any(Number) }
    expect(all).toEqual([
      { handle: one.handle, device: 'phone', ...times, auth, region: 'eu' },
      expect.objectContaining({ handle: other.handle, region: 'eu' }),
    ])
    expect(JSON.stringify(all)).not.toContain(one.id.slice(0, 22))
    expect(await listed(eu, 'nobody')).toEqual([])
  })

  // Shards have no common order within a millisecond.
  if (!isSharded)
    it("a subject's sessions are listed in login order, even if the logins share a millisecond", async () => {
      for (const callsAMillisecond of [1, 2, 3, 4, 5, 6, 7, 40]) {
        let calls = 0
        const start = systemClock.now()
        const clock = { ...systemClock, now: () => start + Math.floor(calls++ / callsAMillisecond) }
        const eu = await open({ subjectKey, ports: { clock } })
        const handles = []
        for (let n = 0; n < 20; n++) {
          const { id, handle } = await eu.create({ n }, n % 2 === 0 ? { subject: 'ada' } : {})
          handles.push(handle)
          if (n % 2 === 1) await eu.elevate(id, { subject: 'ada' })
        }
        expect(await handlesOf(eu, 'ada'), `${callsAMillisecond} calls a millisecond`).toEqual(handles)
      }
    })

  it('all 600 sessions of a subject are listed, and the caller may stop early', async () => {
    const eu = await open({ subjectKey })
    for (let n = 0; n < 600; n++) await eu.create({}, { subject: 'ada' })
    expect(new Set(await handlesOf(eu, 'ada')).size).toBe(600)
    let seen = 0
    for await (const _ of eu.sessionsOf('ada')) if (++seen === 3) break
    expect(seen).toBe(3)
  })

  it('endHandle ends the session with the given handle, with the given reason', async () => {
    const eu = await open({ subjectKey })
    const ended = listen(eu, 'ended')
    const [one, other] = [await eu.create({}, { subject: 'ada' }), await eu.create({}, { subject: 'ada' })]
    expect(await eu.endHandle(one.handle, { reason: 'revoked' })).toEqual({ ended: 1, regions: { eu: 'held' } })
    expect(ended).toEqual([['ended', { handle: one.handle, origin: 'local', reason: 'revoked', subject: 'ada' }]])
    expect([await eu.get(one.id), (await eu.get(other.id))?.id]).toEqual([undefined, other.id])
    expect(await eu.endHandle(one.handle)).toMatchObject({ ended: 0 })
    expect(await eu.endHandle('0'.repeat(32))).toMatchObject({ ended: 0 })
    await refuses(eu.endHandle('no handle'), 'INVALID_OPTION', { option: 'handle' })
  })

  it('endOthers ends all sessions of a subject except the one whose id was given', async () => {
    const eu = await open({ subjectKey })
    const sessions = []
    for (let n = 0; n < 4; n++) sessions.push(await eu.create({ n }, { subject: 'ada' }))
    const eve = await eu.create({}, { subject: 'eve' })
    expect(await eu.endOthers(sessions[2]!.id, { reason: 'revoked' })).toEqual({ ended: 3, regions: { eu: 'held' } })
    const shown = await Promise.all([...sessions, eve].map(async ({ id }) => (await eu.get(id)) !== undefined))
    expect(shown).toEqual([false, false, true, false, true])
    expect(await handlesOf(eu, 'ada')).toEqual([sessions[2]!.handle])
    const { id } = await eu.create({})
    await refuses(eu.endOthers(id), 'INVALID_OPTION', { option: 'id' })
    await refuses(eu.endOthers('nobody has it'), 'SESSION_NOT_FOUND')
  })

  it('endSubject ends all sessions of a subject except the listed ones, and does not affect a later login', async () => {
    const eu = await open({ subjectKey })
    const [one, other] = [await eu.create({}, { subject: 'ada' }), await eu.create({}, { subject: 'ada' })]
    expect(await eu.endSubject('ada', { except: [other.handle] })).toEqual({ ended: 1, regions: { eu: 'held' } })
    expect([await eu.isLive(one.handle), await eu.isLive(other.handle)]).toEqual([false, true])
    expect(await eu.endSubject('ada')).toMatchObject({ ended: 1 })
    expect(await eu.isLive(other.handle)).toBe(false)
    const later = await eu.create({}, { subject: 'ada' })
    expect(await eu.get(later.id)).toBeDefined()
    expect(await handlesOf(eu, 'ada')).toEqual([later.handle])
    await refuses(eu.endSubject('ada', { except: Array(257).fill(one.handle).map(handle) }), 'INVALID_OPTION', {
      option: 'except',
    })
    await refuses(eu.endSubject('ada', { except: ['no handle'] }), 'INVALID_OPTION', { option: 'except.0' })
  })
})

const handle = (_: string, n: number) => n.toString(16).padStart(32, '0')

describe('the limit of sessions per subject', () => {
  it("atLimit: 'endOldest' ends the oldest login when a subject has too many sessions", async () => {
    const [eu, clock] = await openStepped({ subjectKey, session: { maxPerSubject: 2, atLimit: 'endOldest' } })
    const ended = listen(eu, 'ended')
    const sessions = []
    for (let n = 0; n < 3; n++) {
      sessions.push(await eu.create({ n }, { subject: 'ada' }))
      clock.advance(1)
    }
    await until(() => ended.length > 0, 'the oldest to be ended')
    expect(ended).toEqual([
      ['ended', { handle: sessions[0]!.handle, origin: 'local', reason: 'displaced', subject: 'ada' }],
    ])
    expect(await handlesOf(eu, 'ada')).toEqual([sessions[1]!.handle, sessions[2]!.handle])
    expect(await eu.get(sessions[0]!.id)).toBeUndefined()
  })

  it("atLimit: 'refuse' fails a new login with SUBJECT_LIMIT, but lets an existing session log in again", async () => {
    const eu = await open({ subjectKey, session: { maxPerSubject: 2, atLimit: 'refuse' } })
    const one = await eu.create({}, { subject: 'ada' })
    await eu.create({}, { subject: 'ada' })
    const guest = await eu.create({})
    await refuses(eu.create({}, { subject: 'ada' }), 'SUBJECT_LIMIT', { limit: 2 })
    await refuses(eu.elevate(guest.id, { subject: 'ada' }), 'SUBJECT_LIMIT', { limit: 2 })
    expect(await eu.get(guest.id)).toBeDefined()
    const again = await eu.elevate(one.id, { subject: 'ada' })
    await eu.endHandle(again.handle)
    expect(await eu.elevate(guest.id, { subject: 'ada' })).toMatchObject({ subject: 'ada' })
  })
})

describe('logins across regions', () => {
  it("a logout's receipt lists the regions that it reached, and a disconnected region learns of it later", async () => {
    await using regions = await openRegions(['eu', 'us', 'ap'])
    const { eu, us, ap } = regions
    const [one, other] = [await eu.create({}, { subject: 'ada' }), await us.create({}, { subject: 'ada' })]
    await regions.settled()
    await regions.cutOff('ap')
    const late = await ap.create({}, { subject: 'ada' })
    // In the same millisecond, the order would depend on the incarnations of the regions.
    await until(() => Date.now() > late.createdAt, 'the next millisecond')
    const { ended, regions: held } = await eu.endOthers(one.id, { reason: 'revoked' })
    expect([ended, held]).toEqual([1, { eu: 'held', us: 'held', ap: 'pending' }])
    expect(await us.get(other.id)).toBeUndefined()
    expect(await ap.get(late.id)).toBeDefined()
    regions.healAll()
    await regions.settled()
    await until(async () => (await ap.get(late.id)) === undefined, 'the cutoff in ap')
    for (const region of regions.all) expect(await handlesOf(region, 'ada')).toEqual([one.handle])
  })

  it('ending a session fails if the quorum cannot be met, but the session still ends locally', async () => {
    await using regions = await openRegions(['eu', 'us', 'ap'])
    const { eu } = regions
    const { handle, id } = await eu.create({}, { subject: 'ada' })
    await regions.cutOff('eu')
    await refuses(eu.endHandle(handle, { write: 'majority', timeout: 50 }), 'QUORUM_UNMET', { mayHaveApplied: true })
    expect(await eu.get(id)).toBeUndefined()
  })

  it('get with `after` sees a write made in another region', async () => {
    await using regions = await openRegions(['eu', 'us'])
    const { eu, us } = regions
    const made = await eu.create({ n: 0 })
    expect(made.written).toMatch(/^[0-9a-f]{32}\.[0-9a-z]{1,11}$/)
    for (let n = 1; n <= 20; n++) {
      const { written } = await eu.update(made.id, { n })
      expect(await us.get(made.id, { after: written! })).toMatchObject({ data: { n } })
    }
    await regions.cut('eu', 'us')
    const { written } = await eu.update(made.id, { n: 21 })
    await refuses(us.get(made.id, { after: written!, timeout: 50 }), 'QUORUM_UNMET')
    expect(await us.get(made.id)).toMatchObject({ data: { n: 20 } })
    await refuses(us.get(made.id, { after: 'no token' }), 'INVALID_OPTION', { option: 'after' })
  })
})

it('a login takes an integer as its subject, which is the same user as its digits', async () => {
  const eu = await open({ subjectKey })
  const first = await eu.create({}, { subject: 42 })
  const second = await eu.elevate((await eu.create({})).id, { subject: 42 })
  expect([first.subject, second.subject, (await eu.create({}, { subject: 0 })).subject]).toEqual(['42', '42', '0'])
  expect(await eu.endSubject('42')).toMatchObject({ ended: 2 })
  for (const subject of [1.5, Number.NaN, 2 ** 53])
    await expect(eu.create({}, { subject })).rejects.toMatchObject({ code: 'INVALID_OPTION', option: 'subject' })
})
