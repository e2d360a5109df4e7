/**
 * Injects each kind of fault at every seventh storage step of a move, or at every step with SOJOURN_STEPS=all, which
 * takes minutes.
 */
import { describe, expect, it } from 'vitest'
import { FAULTS, MOVES, moveWithFault } from '#support/simulation/move-faults.js'

const IS_WHOLE = process.env.SOJOURN_STEPS === 'all'
const STRIDE = IS_WHOLE ? 1 : 7

describe.each(Object.keys(MOVES) as (keyof typeof MOVES)[])('[MOVE-3] %s', (move) => {
  it.each(FAULTS)(
    'a move ends with all data in one location after the fault "%s" at any step',
    { timeout: 300_000 },
    async (fault) => {
      const failures: string[] = []
      for (let at = FAULTS.indexOf(fault) % STRIDE, steps = at + 1; at < steps; at += STRIDE)
        try {
          steps = (await moveWithFault(move, fault, at)).steps
        } catch (error) {
          steps = failures.push(String(error)) < 3 ? at + STRIDE + 1 : 0
        }
      expect(failures).toEqual([])
    },
  )
})
