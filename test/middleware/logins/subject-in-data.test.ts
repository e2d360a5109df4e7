/** Finding the user in a session's data. */
import type { AnyData } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { subjectIn } from '../../../packages/middleware/src/logins/logins.js'

it('the user of an object is its id, and an object without one is refused', () => {
  const userOf = (user: AnyData) => subjectIn({ user }, (data) => data.user)
  expect([{ id: 0, username: 'ada' }, { _id: 'b' }, { id: 'a', _id: 'b' }].map(userOf)).toEqual(['0', 'b', 'a'])
  expect(() => userOf({ username: 'ada' })).toThrow('an object with such an `id`')
})
