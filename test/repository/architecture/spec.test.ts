/** Every rule of the specification has a test, and every ID that a page, a title or a comment cites leads to a rule. */
import { describe, expect, it } from 'vitest'
import { carriedRules, checkedRules, rulesIn, statedRules } from '#support/pages/rules.js'
import { filesBelow, readSource, sourceFiles, testFiles } from '#support/sources.js'

const stated = statedRules()
const carried = carriedRules()

/** The IDs in these files that are not among the known ones, each with its file. */
const unknownIn = (paths: readonly string[], known: readonly string[]): string[] =>
  paths.flatMap((path) =>
    rulesIn(readSource(path).text)
      .filter((rule) => !known.includes(rule))
      .map((rule) => `${path}: ${rule}`),
  )

describe('[SPEC-1] rule IDs', () => {
  it('the specification states no rule twice', () => {
    expect(stated.filter((rule, index) => stated.indexOf(rule) !== index)).toEqual([])
  })

  it('every rule of the specification appears in a test title', () => {
    expect(stated).toEqual(expect.arrayContaining(['END-1', 'SPEC-1']))
    expect(stated.filter((rule) => !carried.has(rule))).toEqual([])
  })

  it('pages cite only rules that are stated', () => {
    const pages = ['SPEC.md', 'ARCHITECTURE.md', 'SECURITY.md', ...filesBelow('docs', '.md')]
    expect(unknownIn(pages, stated)).toEqual([])
  })

  it('code cites only rules that are stated, or that a checker of the simulator reports', () => {
    // This test names titles of the previous release.
    const paths = [...sourceFiles(), ...testFiles()].filter((path) => !path.endsWith('upgrades/samples.full.test.ts'))
    expect(unknownIn(paths, [...stated, ...checkedRules()])).toEqual([])
  })
})
