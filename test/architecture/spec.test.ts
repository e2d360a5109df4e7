import { describe, expect, it } from 'vitest'
import { carriedRules, statedRules } from '../support/pages/rules.js'

const stated = statedRules()
const carried = carriedRules()

describe('[SPEC-1] the rules and the tests know each other', () => {
  it('no rule is stated twice', () => {
    expect(stated.filter((rule, index) => stated.indexOf(rule) !== index)).toEqual([])
  })

  it('every stated rule is carried by a test', () => {
    expect(stated.length).toBeGreaterThan(200)
    expect(stated.filter((rule) => !carried.has(rule))).toEqual([])
  })

  it('every rule that a test carries is stated', () => {
    expect([...carried].filter((rule) => !stated.includes(rule)).sort()).toEqual([])
  })
})
