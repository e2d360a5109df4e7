/** The fault schedule that the seed of a nemesis run determines. */
import { describe, expect, it } from 'vitest'
import { FAULTS, planOf, smallRegionOf } from '../../nemesis/src/servers/schedule.js'
import { REGIONS } from '../../nemesis/src/wires.js'

const SEEDS = Array.from({ length: 50 }, (_, index) => index + 1)

describe('the fault schedule of a nemesis run', () => {
  it('the fault schedule depends only on the seed and the round', () => {
    for (const seed of SEEDS) expect(planOf(seed, 3)).toEqual(planOf(seed, 3))
    expect(planOf(1, 1)).not.toEqual(planOf(2, 1))
    expect(planOf(1, 1).steps).not.toEqual(planOf(1, 2).steps)
  })

  it('the fault schedule is plain data that survives a JSON round trip', () => {
    for (const seed of SEEDS) expect(JSON.parse(JSON.stringify(planOf(seed, 1)))).toEqual(planOf(seed, 1))
  })

  it('the fault schedule keeps its other steps if one kind of fault is excluded', () => {
    for (const seed of SEEDS) {
      const { steps } = planOf(seed, 2)
      const without = planOf(
        seed,
        2,
        FAULTS.filter((fault) => fault !== 'clock'),
      )
      if (without.faults.some((fault) => !planOf(seed, 2).faults.includes(fault))) continue
      expect(without.steps).toEqual(steps.filter(({ fault }) => fault !== 'clock'))
    }
  })

  it('the fault schedule covers every kind of fault within a few seeds, each before its round ends', () => {
    const plans = SEEDS.map((seed) => planOf(seed, 2))
    expect(new Set(plans.flatMap(({ steps }) => steps.map(({ fault }) => fault)))).toEqual(new Set(FAULTS))
    for (const { steps, ms, seed } of plans)
      for (const { at, fault, region } of steps) {
        expect(at).toBeLessThan(ms)
        expect(REGIONS).toContain(region)
        if (fault === 'fill') expect(region).toBe(smallRegionOf(seed))
      }
  })
})
