/** Checks that the patches of the seeded (deliberate) bugs still apply. Slower tests check that each bug is detected. */
import { ALL_MUTATIONS, SEEDED_BUGS } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'
import { checkedRules, statedRules } from '#support/pages/rules.js'
import { explainStaleBug, patchSources, readRepositoryFile } from '../../src/bugs/mutations.js'
import { applyPatch, parseDiff } from '../../src/bugs/patch.js'
import { BASIC_PLANS, UNPLANNED_WORLDS } from '../../src/worlds.js'

describe('seeded bugs', () => {
  it('[SIM-4] the simulator has at least twenty seeded bugs, each with a unique name', () => {
    expect(ALL_MUTATIONS.length).toBeGreaterThanOrEqual(20)
    expect(new Set(SEEDED_BUGS.map(({ name }) => name)).size).toBe(SEEDED_BUGS.length)
  })

  it('[SIM-4] [NEM-5] every seeded bug still applies to the source', () => {
    const stale = SEEDED_BUGS.flatMap((bug) => {
      const { sources, problems } = patchSources(bug)
      if (problems.length === 0 && [...sources].every(([path, text]) => text === readRepositoryFile(path)))
        problems.push('it changes nothing')
      return problems.length === 0 ? [] : explainStaleBug(bug, problems)
    })
    if (stale.length > 0) expect.fail(stale.join('\n\n'))
  })
})

describe('[SIM-4] the patch of a seeded bug', () => {
  const ORIGINAL = ['open()', 'check()', 'write()', 'close()']
  const REPLACEMENT = [' open()', '-check()', '+skip()', ' write()', ' close()']
  const INSERTION = [' open()', ' check()', '+skip()', ' write()', ' close()']

  const patch = (hunk: readonly string[], source: readonly string[]) => {
    const diff = ['A bug.', '', 'diff --git a/x.ts b/x.ts', '--- a/x.ts', '+++ b/x.ts', '@@ -1,4 +1,4 @@', ...hunk, '']
    const { text, problems } = applyPatch(source.join('\n'), parseDiff(diff.join('\n'))[0]!)
    return problems.length > 0 ? problems : text.split('\n')
  }

  it('applies to a line that has moved, and has new neighbours, indentation and comments', () => {
    expect(patch(REPLACEMENT, ORIGINAL)).toEqual(['open()', 'skip()', 'write()', 'close()'])
    expect(patch(REPLACEMENT, ['a()', '// check()', '  check() // why', 'b()'])).toEqual([
      'a()',
      '// check()',
      'skip()',
      'b()',
    ])
  })

  it('replaces lines that have a new comment between them', () => {
    const source = ['open()', 'check()', '', '/** Why. */', 'write()', 'close()']
    expect(patch([' open()', '-check()', '-write()', ' close()'], source)).toEqual(['open()', 'close()'])
  })

  it('chooses between equal lines by their neighbours', () => {
    expect(patch(REPLACEMENT, ['check()', 'a()', 'check()', 'write()'])).toEqual([
      'check()',
      'a()',
      'skip()',
      'write()',
    ])
  })

  it('inserts after the line that preceded the new one, or at the top of a file', () => {
    expect(patch(INSERTION, ['a()', 'check()', 'b()'])).toEqual(['a()', 'check()', 'skip()', 'b()'])
    expect(patch(['+skip()', ' open()'], ORIGINAL)).toEqual(['skip()', ...ORIGINAL])
  })

  it.each([
    ['has been edited', ['open()', 'check(true)', 'write()', 'close()']],
    ['cannot be told from another', ['check()', 'a()', 'check()']],
  ])('does not apply if its line %s', (_, source) => {
    for (const hunk of [REPLACEMENT, INSERTION])
      expect(patch(hunk, source)).toEqual(['x.ts has no single place with `check()`'])
  })

  it('does not make two changes in one place', () => {
    const hunk = ['-check()', '+skip()', ' write()', '-check()', '+skip()']
    expect(patch(hunk, ['check()'])).toEqual(['x.ts has only one place for two changes, at line 1'])
  })

  it('names a kind of world, a known rule and a number of seeds', () => {
    const rules = [...statedRules(), ...checkedRules()]
    const incomplete = ALL_MUTATIONS.filter(
      ({ folder, breaks, within }) =>
        !(folder in BASIC_PLANS || folder in UNPLANNED_WORLDS) ||
        !(breaks === undefined || breaks === 'crash' || rules.includes(breaks)) ||
        !(within >= 1),
    )
    expect(incomplete.map(({ path }) => path)).toEqual([])
  })
})
