/** What a run of the nemesis counts as evidence. */
import type { Loss, Operation } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { Evidence, MIN_LOGOUTS, MIN_WRITES } from '../../nemesis/src/servers/evidence.js'

const CONFIRMED = { outcome: 'ok', region: 'eu', need: 1, invokedAt: 1, returnedAt: 2, session: { id: 'an id' } }

const isEnough = (write: Partial<Operation>, logout: Partial<Operation>, losses: Loss[] = []): boolean => {
  const evidence = new Evidence()
  evidence.add({ losses, operations: Array(MIN_WRITES).fill({ ...CONFIRMED, kind: 'add', ...write }) })
  evidence.add({
    losses,
    operations: Array(MIN_LOGOUTS).fill({ ...CONFIRMED, kind: 'end', wasAlive: true, ...logout }),
  })
  return evidence.isEnough
}

describe('the evidence of a nemesis run', () => {
  it('a run needs both confirmed writes and logouts of live sessions', () => {
    expect(isEnough({}, {})).toBe(true)
    expect(isEnough({ kind: 'get' }, {})).toBe(false)
    expect(isEnough({ outcome: 'refused' }, {})).toBe(false)
    expect(isEnough({}, { outcome: 'unmet' })).toBe(false)
    expect(isEnough({}, { wasAlive: false })).toBe(false)
  })

  it('a call is no evidence if a fault was allowed to lose it', () => {
    const losses = [{ region: 'eu', at: 3, from: 0, cause: 'empty' }]
    expect(isEnough({}, {}, losses)).toBe(false)
    expect(isEnough({ need: 2 }, { region: 'us' }, losses)).toBe(true)
  })
})
