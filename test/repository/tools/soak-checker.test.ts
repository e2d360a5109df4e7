/** The checker of the soak accepts every history that the specification allows, and names the rule that others break. */
import { describe, expect, it } from 'vitest'
import { type Edit, Ledger } from '../../nemesis/src/app/ledger.js'
import { grows } from '../../nemesis/src/app/trends.js'

const GUEST = null
const IDLE_MS = 1000

/** Ada has logged in at time 0 in eu, with tea in her cart. */
const visit = () => {
  const ledger = new Ledger({ user: 'ada', region: 'eu', cart: ['tea'], at: 0, idleMs: IDLE_MS, lifetimeMs: 5000 })
  const answer = (region: string, cart: readonly string[] | null, edit: Edit = {}, at = 1) =>
    ledger
      .begin(
        region,
        at,
        edit,
      )({ user: cart && 'ada', cart: cart ?? [] }, at)
      .join()
  return { ledger, answer }
}

describe('the checker of the soak test', () => {
  it('the soak checker allows another region to lag, but not to go back to an older state', () => {
    const { ledger, answer } = visit()
    expect(answer('eu', ['tea', 'jam'], { add: 'jam' })).toBe('')
    expect(answer('us', GUEST) + answer('us', ['tea'])).toBe('')
    expect(ledger.isCurrentIn('us')).toBe(false)
    expect(answer('us', ['tea', 'jam'])).toBe('')
    expect(ledger.isCurrentIn('us')).toBe(true)
    expect(answer('us', ['tea'])).toBe('[KEEP-1] jam is lost')
    expect(answer('us', GUEST)).toBe('[GUAR-2] a live session is gone')
  })

  it('the soak checker allows an unanswered request to take effect late, but only once', () => {
    const { ledger, answer } = visit()
    ledger.begin('eu', 1, { add: 'jam' })
    ledger.begin('eu', 1, { remove: 'tea' })
    expect(answer('eu', ['tea']) + answer('eu', ['jam'])).toBe('')
    expect(answer('eu', ['jam', 'jam'])).toMatch(/^\[LIST-3\]/)
    expect(answer('eu', ['tea', 'jam'])).toBe('[GUAR-2] the removed tea is back')
  })

  it("the soak checker allows overlapping requests to miss each other's writes, but not a later request", () => {
    const { ledger, answer } = visit()
    const slow = ledger.begin('eu', 1, { add: 'jam' })
    expect(answer('eu', ['tea', 'oil'], { add: 'oil' })).toBe('')
    expect(slow({ user: 'ada', cart: ['tea', 'jam'] }, 2)).toEqual([])
    expect(answer('eu', ['tea', 'jam'])).toBe('[KEEP-1] oil is lost')
  })

  it('the soak checker detects an undone logout, in its own region and in one that has already seen it', () => {
    const { ledger, answer } = visit()
    answer('us', ['tea'])
    ledger.beginLogout('eu')()
    expect(answer('us', ['tea']) + answer('us', GUEST)).toBe('')
    for (const region of ['eu', 'us']) expect(answer(region, ['tea'])).toMatch(/^\[END-1\]/)
  })

  it("the soak checker detects a response with another user's data", () => {
    const { ledger, answer } = visit()
    expect(answer('eu', ['tea', 'gin'])).toBe('[WEB-6] nobody has added gin')
    expect(ledger.begin('eu', 1)({ user: 'bob', cart: [] }, 1)).toEqual(['[WEB-6] ada sees the session of bob'])
  })

  it('the soak checker allows a session to expire only after the idle timeout since its last change', () => {
    const { answer } = visit()
    answer('eu', ['tea', 'jam'], { add: 'jam' }, 500)
    expect(answer('eu', GUEST, {}, IDLE_MS + 499)).toBe('[GUAR-2] a live session is gone')
    expect(answer('eu', GUEST, {}, IDLE_MS + 500)).toBe('')
  })

  it('the soak checker distinguishes a leak from a filling cache and from noise', () => {
    const over = (of: (minute: number) => number) => Array.from({ length: 120 }, (_, minute) => of(minute))
    const noise = (minute: number) => (minute * 7) % 5
    expect(grows(over((minute) => 35 + minute / 10 + noise(minute)))).toBe(true)
    expect(grows(over((minute) => 35 + Math.min(minute, 25) + noise(minute)))).toBe(false)
    expect(grows(over((minute) => minute / 100 + 10 * noise(minute)))).toBe(false)
  })
})
