/** Programs that compiled against an earlier version keep compiling. */
import { describe, expect, it } from 'vitest'
import { ROOT, readSource } from '#support/sources.js'
import { publicFacts } from '../../../tools/release/public-names.mjs'

const promised = new Set(readSource('test/repository/architecture/public-names.txt').text.trim().split('\n'))
const exported = new Set([...promised].map((fact) => fact.split(' exports ')[1]))
const current = new Set<string>(publicFacts(ROOT, (name) => exported.has(name)))

describe('[FACE-4] the public names and types', () => {
  it('no public name, member, alternative or signature has gone or narrowed', () => {
    expect(promised.size).toBeGreaterThan(4_000)
    expect([...promised].filter((fact) => !current.has(fact))).toEqual([])
  })

  it('a new member of an interface is optional, unless only Sojourn builds such objects', () => {
    const isNewAndRequired = (fact: string) => {
      const [, owner] = /^(\w+)\.\w+$/.exec(fact) ?? []
      const isBuiltByApps = promised.has(`${owner} is an interface`) && !owner!.endsWith('Status')
      return isBuiltByApps && !promised.has(fact) && !current.has(`${fact} is optional`)
    }
    expect([...current].filter(isNewAndRequired)).toEqual([])
  })
})
