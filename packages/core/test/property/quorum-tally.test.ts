/** The arithmetic of quorums, compared with sets of regions. */
import assert from 'node:assert/strict'
import { isAboveLocal, regionsNeeded, startTally, verdictOf, withAnswer, withFailure } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { runs } from '#support/runs.js'

const sizes = fc.integer({ min: 1, max: 7 })

test('[QUO-1] a majority is the smallest quorum that overlaps every other, and no level exceeds the cluster', async () => {
  await fc.assert(
    fc.property(
      sizes,
      fc.nat(16).map((halves) => halves / 2),
      (members, level) => {
        const majority = regionsNeeded('majority', members, 'write')
        assert(2 * majority > members && 2 * (majority - 1) <= members)
        for (const each of ['local', 'majority', members] as const)
          assert.equal(isAboveLocal(each), regionsNeeded(each, 7, 'read') > 1)
        const needed = () => regionsNeeded(level, members, 'write')
        if (Array.from({ length: members }, (_, index) => index + 1).includes(level)) assert.equal(needed(), level)
        else assert.throws(needed, { code: 'INVALID_OPTION' })
      },
    ),
    { numRuns: runs(200) },
  )
})

test('[QUO-1] a quorum counts each region once, and is decided as soon as enough have answered or too few are left', async () => {
  await fc.assert(
    fc.property(
      sizes,
      fc.nat(),
      fc.boolean(),
      fc.array(fc.tuple(fc.nat(), fc.boolean())),
      (members, pick, isCorrupt, responses) => {
        const need = 1 + (pick % members)
        const hasAnswered = new Map([['0', !isCorrupt]])
        const count = (outcome: boolean) => [...hasAnswered.values()].filter((each) => each === outcome).length
        let tally = startTally(need, members, '0', isCorrupt)
        for (const [index, isAnswer] of responses) {
          const region = String(index % members)
          tally = (isAnswer ? withAnswer : withFailure)(tally, region)
          hasAnswered.set(region, hasAnswered.get(region) || isAnswer)
          assert.equal(verdictOf(tally), count(true) >= need ? 'met' : count(false) > members - need ? 'unmet' : 'open')
        }
      },
    ),
    { numRuns: runs(300) },
  )
})
