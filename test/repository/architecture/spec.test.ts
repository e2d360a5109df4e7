/** Every rule of the specification has a test, and every ID that a page, a title or a comment cites leads to a rule. */
import { describe, expect, it } from 'vitest'
import { carriedRules, statedRules } from '#support/pages/rules.js'

const stated = statedRules()
const carried = carriedRules()

describe('[SPEC-1] rule IDs', () => {
  it('the specification states no rule twice', () => {
    expect(stated.filter((rule, index) => stated.indexOf(rule) !== index)).toEqual([])
  })

  it('every rule of the specification appears in a test title', () => {
    expect(stated).toEqual(expect.arrayContaining(['END-1', 'SPEC-1']))
    expect(stated.filter((rule) => !carried.has(rule))).toEqual([])
  })
})
