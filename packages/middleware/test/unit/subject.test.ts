/** Correcting a stored login beside processes of an earlier version. */
import { type AnyData, type Session, SojournError } from '@sojourn/core/internal'
import { expect, it, vi } from 'vitest'
import { boundToUser, subjectIn } from '../../src/saving/subject.js'

it('[WEB-30] after an earlier version has refused to bind a `sid`, requests try again only after a minute', async () => {
  let now = 0
  const sessions = { elevate: vi.fn(() => Promise.reject(new SojournError('LINK_VERSION', 'an earlier version'))) }
  const stored = { id: 'id', subject: 'ada', data: { user: 'ada', sid: 'provider-1' } } as unknown as Session
  const options = { subject: ({ user }: AnyData) => user, auth: (data: AnyData) => data, clock: { now: () => now } }
  const attempts: number[] = []
  for (now of [0, 59_000, 60_000]) {
    expect(await boundToUser(stored, sessions, options)).toBe(stored)
    attempts.push(sessions.elevate.mock.calls.length)
  }
  expect(attempts).toEqual([1, 1, 2])
})

it('[EXPR-21] the user of an object is its id, and an object without one is refused', () => {
  const userOf = (user: AnyData) => subjectIn({ user }, (data) => data.user)
  expect([{ id: 0, username: 'ada' }, { _id: 'b' }, { id: 'a', _id: 'b' }].map(userOf)).toEqual(['0', 'b', 'a'])
  expect(() => userOf({ username: 'ada' })).toThrow('an object with such an `id`')
})
