/** `endSignal` aborts when a request's session ends. */
import { endSignal } from 'sojourn'
import { afterEach, describe, expect, it } from 'vitest'
import { aborted, settled, socketsOf } from '#support/adapters/signals.js'
import { closeOpened, open } from '#support/regions/replica.js'

afterEach(closeOpened)

const subjectKey = 'a key for subjects, of the tests'

describe('endSignal', () => {
  it('endSignal aborts whenever its session ends, but not at a login, a rotation or the end of another session', async () => {
    const eu = await open({ subjectKey })
    const socket = socketsOf(eu)
    const user = (subject: string, sid?: string) => eu.create({}, { subject, ...(sid && { auth: { sid } }) })
    const all = {
      loggedOut: await user('ada'),
      revoked: await user('bob'),
      atProvider: await user('eve', 'phone'),
      expired: await eu.create({}),
      otherDevice: await user('eve', 'laptop'),
      guest: await eu.create({}),
      rotated: await user('kim'),
    }
    const sockets = await Promise.all(Object.values(all).map(({ id }) => socket(id)))
    const ended = () => Object.keys(all).filter((_, at) => sockets[at]!.signal.aborted)
    await settled(eu, socket)
    expect(ended()).toEqual([])

    const { id } = await eu.elevate(all.guest.id, { subject: 'lou' })
    await eu.rotate(all.rotated.id)
    await eu.end(all.loggedOut.id)
    await eu.endSubject('bob')
    await eu.endSubject('eve', { sid: 'phone' })
    await eu.touch(all.expired.id, { idleTimeout: '20ms' })
    await Promise.all(sockets.slice(0, 4).map(({ signal }) => aborted(signal)))
    await settled(eu, socket)
    expect(ended()).toEqual(['loggedOut', 'revoked', 'atProvider', 'expired'])
    expect(sockets[0]!.signal.reason).toMatchObject({ code: 'SESSION_NOT_FOUND' })

    await eu.end(id)
    await aborted(sockets[5]!.signal)
  })

  it('endSignal aborts if the session ended after the request read it, or if the request has no session', async () => {
    const eu = await open()
    const socket = socketsOf(eu)
    const [other, { id }] = [await socket((await eu.create({})).id), await eu.create({})]
    const first = await socket(id)
    await eu.end(id)
    await aborted(first.signal)
    const later = {}
    await aborted(endSignal(first.session, later))
    expect((await socket(id)).signal.reason).toMatchObject({ code: 'SESSION_NOT_FOUND' })
    expect([later, other.signal.aborted]).toEqual([{}, false])
  })

  it("endSignal refuses arguments that are not a request's session and a socket", async () => {
    const eu = await open()
    const made = await eu.create({})
    for (const wrong of [undefined, null, made.id, made, {}])
      expect(() => endSignal(wrong as never)).toThrow(/session: is not a request's session/)
    const { session } = await socketsOf(eu)(made.id)
    expect(() => endSignal(session, 'socket' as never)).toThrow(/socket: is not an object/)
  })
})
