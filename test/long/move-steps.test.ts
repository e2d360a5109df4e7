/** Each kind of fault at each storage step of a move. */
import { describe, expect, it } from 'vitest'
import { FAULTS, MOVES, moveWithFault } from '../support/move-faults.js'
import { EVERYTHING } from '../support/runs.js'

const STRIDE = EVERYTHING ? 1 : 13

describe.each(Object.keys(MOVES) as (keyof typeof MOVES)[])('[MOVE-3] %s ends whole, in one place', (move) => {
  it.each(FAULTS)('after the fault "%s" at any step', { timeout: 300_000 }, async (fault) => {
    const failures: string[] = []
    for (let at = FAULTS.indexOf(fault) % STRIDE, steps = at + 1; at < steps; at += STRIDE)
      await moveWithFault(move, fault, at).then(
        (result) => (steps = result.steps),
        (error: Error) => (steps = failures.push(error.message) < 3 ? at + STRIDE + 1 : 0),
      )
    expect(failures).toEqual([])
  })
})
