/**
 * Checks that the seeded (deliberate) bugs still match the compiled product. `packages/sim/test/bugs/mutations.full.test.ts` checks that
 * the simulator detects them.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ALL_MUTATIONS, type FoundWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { filesBelow, ROOT, readSource } from '#support/sources.js'
import { OWN_BUGS } from '../../../../test/nemesis/src/bugs.js'

describe('seeded bugs', () => {
  it('[SIM-4] the simulator has at least twenty seeded bugs, each with a unique name', () => {
    expect(ALL_MUTATIONS.length).toBeGreaterThanOrEqual(20)
    expect(new Set(ALL_MUTATIONS.map(({ name }) => name)).size).toBe(ALL_MUTATIONS.length)
  })

  it('[SIM-4] [NEM-5] every seeded bug quotes text that exists in the compiled product', () => {
    const stored = filesBelow('packages/sim/test/bugs/found-worlds', '.json').map((name) => {
      const { bug } = JSON.parse(readSource(name).text) as FoundWorld
      return { name, edits: typeof bug === 'string' ? [] : bug }
    })
    const stale = [...ALL_MUTATIONS, ...OWN_BUGS, ...stored].flatMap(({ name, edits }) =>
      edits.flatMap(({ file, find }) =>
        readFileSync(join(ROOT, 'packages', file), 'utf8').includes(find)
          ? []
          : [`${name}: packages/${file} lacks ${find}`],
      ),
    )
    expect(stale).toEqual([])
  })
})
