/** `LazySession`, which computes its data, login and handle on first access. */
import { LazySession, type SessionSource, sessionKey } from '@sojourn/core/internal'
import { describe, expect, test } from 'vitest'

const facts = (id = 'id') => ({ id, handle: sessionKey(id), createdAt: 1, expiresAt: 3, lastUsedAt: 2 })

const made = (id: string, data: () => unknown, more: Partial<SessionSource> = {}) =>
  new LazySession<{ n?: number; user?: string }>({
    ...facts(id),
    isNamed: false,
    data,
    identity: () => expect.unreachable('nobody logged in'),
    written: () => undefined,
    opensUntil: () => undefined,
    ...more,
  })

describe('LazySession', () => {
  test('a lazy session computes its data once, on first access', () => {
    let count = 0
    const session = made('id', () => ({ made: ++count }))
    expect(count).toBe(0)
    const { data } = session
    expect(data).toEqual({ made: 1 })
    expect(session.data).toBe(data)
  })

  test('a lazy session computes its data again if the first attempt throws', () => {
    let isBroken = true
    const session = made('id', () => {
      if (isBroken) throw new Error('broken')
      return { user: 'ada' }
    })
    expect(() => session.data).toThrow('broken')
    isBroken = false
    expect(session.data).toEqual({ user: 'ada' })
  })

  test('a lazy session can be spread, cloned and serialized like a plain object', () => {
    const session = () => made('id', () => ({ user: 'ada' }))
    const { id, handle, ...times } = facts()
    const plain = { id, handle, data: { user: 'ada' }, ...times }
    expect({ ...session() }).toEqual(plain)
    expect(structuredClone(session())).toEqual(plain)
    expect(JSON.stringify(session())).toBe(JSON.stringify(plain))
    expect(Object.keys(session())).toEqual(Object.keys(plain))
  })

  test('a lazy session shares no data with other sessions', () => {
    const [one, other] = [made('1', () => ({ n: 1 })), made('2', () => ({ n: 2 }))]
    expect([one.data, other.data, one.data]).toEqual([{ n: 1 }, { n: 2 }, { n: 1 }])
  })

  test('a lazy session looks up its login once, on first access, and lists it among its fields', () => {
    let count = 0
    const auth = { time: 5, amr: ['pwd'] }
    const identity = () => {
      count++
      return { subject: 'ada', device: undefined, auth }
    }
    const session = made('id', () => ({}), { isNamed: true, identity })
    expect(count).toBe(0)
    expect([session.subject, session.device, session.auth, count]).toEqual(['ada', undefined, auth, 1])
    expect({ ...session }).toMatchObject({ subject: 'ada', auth })
    expect(count).toBe(1)
    expect(Object.keys(made('id', () => ({})))).not.toContain('subject')
  })

  test('a lazy session has the properties `written` and `opensUntil`, but leaves them out of its JSON', () => {
    const more: Partial<SessionSource> = { written: () => `${'a'.repeat(32)}.1z`, opensUntil: () => 7 }
    const session = made('id', () => ({}), more)
    expect([session.written, session.opensUntil]).toEqual([`${'a'.repeat(32)}.1z`, 7])
    expect(JSON.stringify(session)).toBe(JSON.stringify(made('id', () => ({}))))
    expect([made('id', () => ({})).written, made('id', () => ({})).opensUntil]).toEqual([undefined, undefined])
  })

  test('a lazy session computes a missing handle on first access, and lists it among its fields', () => {
    const session = () => made('id', () => ({ user: 'ada' }), { handle: undefined })
    expect(session().handle).toBe(sessionKey('id'))
    expect(JSON.stringify(session())).toBe(JSON.stringify(made('id', () => ({ user: 'ada' }))))
    expect(Object.keys(session())).toEqual(Object.keys(made('id', () => ({}))))
  })
})
