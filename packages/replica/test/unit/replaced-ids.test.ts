/** The owner's memory of the ids that logins have replaced. */
import { LOGIN_OVERLAP_MS, MAX_REPLACEMENT_CHARS, resolveId } from '@sojourn/core/internal'
import { expect, it } from 'vitest'
import { ReplacedIds } from '../../src/calls/replaced-ids.js'

it('[ORDER-5] a replaced id is forgotten after a minute', () => {
  let now = 0
  const ids = new ReplacedIds({ monotonic: () => now })
  ids.ask(resolveId('before'), { set: 'a login' })
  now = LOGIN_OVERLAP_MS - 1
  expect(ids.ask(resolveId('before'), { set: 'another', unlessSet: true })).toBe('a login')
  now++
  expect(ids.textOf(resolveId('before'))).toBe('')
})

it('many logins push out the oldest', () => {
  const ids = new ReplacedIds({ monotonic: () => 0 })
  const text = 'x'.repeat(MAX_REPLACEMENT_CHARS)
  for (let login = 0; login < 1_000; login++) ids.ask(resolveId(`id ${login}`), { set: text })
  expect([ids.textOf(resolveId('id 0')), ids.textOf(resolveId('id 999'))]).toEqual(['', text])
})
