/** docs/reference/security.md answers each requirement, with rules that have tests. */
import { describe, expect, it } from 'vitest'
import { carriedRules, rulesIn, statedRules } from '#support/pages/rules.js'
import { readSource } from '#support/sources.js'

const page = readSource('docs/reference/security.md').text

/** The rows of a table, each a list of cells. */
const tableOf = (mark: string): string[][] => {
  const table = page.match(new RegExp(`<!-- ${mark} -->\n([\\s\\S]*?)<!-- /${mark} -->`))?.[1] ?? ''
  const rows = table.trim().split('\n')
  return rows.slice(2).map((row) =>
    row
      .slice(1, -1)
      .split('|')
      .map((cell) => cell.trim()),
  )
}

/** ASVS 5.0: the number of requirements in each section. */
const ASVS = [
  ['7.1', 3],
  ['7.2', 4],
  ['7.3', 2],
  ['7.4', 5],
  ['7.5', 3],
  ['7.6', 2],
  ['3.3', 5],
] as const

/** SP 800-63B-4: its sections about sessions, and their numbered items. */
const NIST = [
  ...['2.1.3', '2.2.3', '2.3.3', '5.1', '5.1.2', '5.2', '5.3'],
  ...[1, 2, 3, 4, 5, 6].map((n) => `5.1 (${n})`),
  ...[1, 2, 3, 4, 5, 6, 7].map((n) => `5.1.1 (${n})`),
]

const LISTS = { thefts: tableOf('thefts'), asvs: tableOf('asvs'), nist: tableOf('nist') }

describe('[README-7] docs/reference/security.md', () => {
  /** A row may answer several requirements. */
  const numbersOf = (rows: readonly string[][]): string[] => rows.flatMap(([numbers]) => numbers!.split(', '))

  it('docs/reference/security.md answers each ASVS requirement, in order', () => {
    const numbers = ASVS.flatMap(([section, count]) => Array.from({ length: count }, (_, n) => `${section}.${n + 1}`))
    expect(numbersOf(LISTS.asvs)).toEqual(numbers)
  })

  it('docs/reference/security.md answers each NIST requirement once', () => {
    expect(numbersOf(LISTS.nist).sort()).toEqual([...NIST].sort())
  })

  it.each(Object.entries(LISTS))(
    'docs/reference/security.md names the tests for each row of %s, or says why there are none',
    (_, rows) => {
      expect(rows.length).toBeGreaterThan(10)
      const silent = rows.filter((cells) => {
        const shown = cells.at(-1)!
        return rulesIn(shown).length === 0 && !/^none: .{10,}/.test(shown)
      })
      expect(silent).toEqual([])
      // Every requirement that Sojourn meets has a test.
      const idle = rows.filter((cells) => cells.at(-1)!.startsWith('none') && cells.at(-2) !== 'nothing')
      expect(idle).toEqual([])
    },
  )

  it('docs/reference/security.md cites only rules that are stated and that appear in a test title', () => {
    const [carried, stated] = [carriedRules(), new Set(statedRules())]
    const named = [...new Set(rulesIn(page))]
    expect(named.length).toBeGreaterThan(30)
    expect(named.filter((rule) => !carried.has(rule) || !stated.has(rule))).toEqual([])
  })
})
