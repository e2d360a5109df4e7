/** Every rule of the specification has a test, and every test names a known rule. */
import { posix } from 'node:path'
import { describe, expect, it } from 'vitest'
import { carriedRules, rulesIn, rulesStatedIn, SPEC_PAGES, statedRules } from '#support/pages/rules.js'
import { readSource } from '#support/sources.js'

const stated = statedRules()
const carried = carriedRules()

describe('[SPEC-1] rule IDs', () => {
  it('the specification states no rule twice', () => {
    expect(stated.filter((rule, index) => stated.indexOf(rule) !== index)).toEqual([])
  })

  it('every rule of the specification appears in a test title', () => {
    expect(stated.length).toBeGreaterThan(200)
    expect(stated.filter((rule) => !carried.has(rule))).toEqual([])
  })

  it.each([...SPEC_PAGES, 'docs/reference/security.md'])('%s cites only rules that are stated', (page) => {
    expect(rulesIn(readSource(page).text).filter((rule) => !stated.includes(rule))).toEqual([])
  })

  it.each(SPEC_PAGES)('a link to a rule in %s leads to the page that states it', (page) => {
    const wrong = [...readSource(page).text.matchAll(/\[([A-Z]+-\d+)\]\(([^)#]+)/g)].filter(
      ([, rule, path]) => !rulesStatedIn(posix.join(posix.dirname(page), path!)).includes(rule!),
    )
    expect(wrong.map(([link]) => link)).toEqual([])
  })

  it('every rule in a test title is stated in the specification', () => {
    expect([...carried].filter((rule) => !stated.includes(rule)).sort()).toEqual([])
  })
})
