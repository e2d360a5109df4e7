/**
 * Deliberate bugs, which must still find their lines. `test/long/mutations.test.ts` checks that the simulator notices
 * them.
 */
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { ALL_MUTATIONS, type FoundWorld } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { OWN_BUGS } from '../../../../test/nemesis/src/bugs.js'
import { filesBelow, ROOT, readSource } from '../../../../test/support/sources.js'

describe('bugs that are put in on purpose', () => {
  it('[SIM-4] there are at least twenty ways to break the product', () => {
    expect(ALL_MUTATIONS.length).toBeGreaterThanOrEqual(20)
    expect(new Set(ALL_MUTATIONS.map(({ name }) => name)).size).toBe(ALL_MUTATIONS.length)
  })

  it('[SIM-4] [NEM-5] each finds its text in the compiled product, also those of the nemesis and of stored plans', () => {
    const stored = filesBelow('test/long/found-worlds', '.json').map((name) => {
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
