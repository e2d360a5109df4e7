/** Grace periods of superseded secrets, and comparisons of write positions. */
import {
  formatWritePosition,
  includesWrite,
  newSessionId,
  opensUntil,
  resolveId,
  systemRandom,
} from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { matchSecret, newCredentials, supersede } from '../../src/crdt/record/identity.js'

const secrets = [0, 1, 2].map(() => resolveId(newSessionId(systemRandom)).secret!)
const [first, second, third] = secrets as [string, string, string]

describe('grace periods of secrets', () => {
  it('opensUntil is undefined until a secret is superseded, and is then the end of its grace period', () => {
    const made = newCredentials(first, 1_000)
    const never = () => expect.unreachable('it is not asked where none was superseded')
    expect(opensUntil(made, never)).toBeUndefined()
    expect(opensUntil(undefined, never)).toBeUndefined()
    const once = supersede(made, first, second, 2_000, 500)
    const twice = supersede(once, second, third, 2_100, 100)
    expect(secrets.map((secret) => opensUntil(twice, () => secret))).toEqual([2_500, 2_200, undefined])
    for (const secret of secrets) {
      const until = opensUntil(twice, () => secret)
      expect(matchSecret(twice, secret, (until ?? 9_000) - 1)).toBe('open')
      if (until !== undefined) expect(matchSecret(twice, secret, until)).toBe('reused')
    }
    expect(opensUntil(twice, () => undefined)).toBeUndefined()
  })

  it('[CRED-2] a secret that is superseded without a grace period fails at once, even in a region whose clock is behind', () => {
    const rotated = supersede(newCredentials(first, 1_000), first, second, 5_000, 0)
    expect([first, second].map((secret) => matchSecret(rotated, secret, 4_000))).toEqual(['reused', 'open'])
  })
})

describe('includesWrite', () => {
  const [feed, other] = ['a'.repeat(32), 'b'.repeat(32)]
  const at = (sequence: number, of = feed) => formatWritePosition({ feed: of, sequence })

  it('includesWrite compares positions of one feed by number, and is false for other feeds and malformed tokens', () => {
    expect([includesWrite(at(36), at(35)), includesWrite(at(35), at(35)), includesWrite(at(35), at(36))]).toEqual([
      true,
      true,
      false,
    ])
    expect(includesWrite(at(9), at(5, other))).toBe(false)
    for (const odd of ['', 'no token', `${feed}.`, `${feed}.-1`, feed]) {
      expect(includesWrite(odd, at(1))).toBe(false)
      expect(includesWrite(at(1), odd)).toBe(false)
    }
  })
})
