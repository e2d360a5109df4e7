/** Timeouts and expected errors for tests of quorum reads and writes. */
import type { Replica } from '@sojourn/replica'
import { expect } from 'vitest'

export const THREE = ['eu', 'us', 'ap'] as const

/** For calls that cannot succeed. All others get enough time for a busy machine. */
export const timeout = '60ms'
/** For calls that cannot succeed, but whose answers in the meantime matter. */
export const longer = '700ms'
export const consistency = { timeout: '15s' } as const

export const unmetWrite = (need: number, regions: readonly string[]) => ({
  code: 'QUORUM_UNMET',
  need,
  got: regions.length,
  regions: expect.toSatisfy((answered: string[]) => [...answered].sort().join() === [...regions].sort().join()),
  mayHaveApplied: true,
})
export const unmetRead = (need: number, regions: readonly string[]) => ({
  ...unmetWrite(need, regions),
  mayHaveApplied: false,
})

export const dataIn = async (replica: Replica, id: string): Promise<unknown> => (await replica.get(id))?.data
