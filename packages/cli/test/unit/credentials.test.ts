/** The token with which a command calls a server. */
import { expect, it } from 'vitest'
import { readCredentials } from '../../src/admin/admin-client.js'

const tokenOf = (SOJOURN_TOKEN: string) => readCredentials({} as never, { SOJOURN_TOKEN }).token

it('SOJOURN_TOKEN may end with a line break, but may not have several lines', () => {
  expect(tokenOf('\uFEFFa-token-of-operators ')).toBe('a-token-of-operators')
  expect(tokenOf('a-token-of-operators\n')).toBe('a-token-of-operators')
  expect(() => tokenOf('one-token\nanother-token\n')).toThrow('give one token')
})
