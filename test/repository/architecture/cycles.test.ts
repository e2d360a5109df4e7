/** No import cycles, including type imports. */
import { describe, expect, it } from 'vitest'
import { ROOT } from '#support/sources.js'
import { circlesIn, importGraph } from '../../../tools/graph/imports.mjs'

const graph = importGraph(ROOT)

describe('[ARCH-6] import cycles', () => {
  it('imports between files have no cycles', () => {
    expect(graph.size).toBeGreaterThan(200)
    expect(circlesIn(new Map([...graph].map(([path, { imports }]) => [path, imports])))).toEqual([])
  })

  it('imports between packages have no cycles', () => {
    const packages = new Map<string, Set<string>>()
    for (const [path, { packages: siblings }] of graph) {
      const name = path.split('/')[1]!
      const known = packages.get(name) ?? new Set()
      packages.set(name, known)
      for (const sibling of siblings) if (sibling !== name) known.add(sibling)
    }
    expect(packages.get('core')).toEqual(new Set())
    expect(packages.get('replica')).toContain('store')
    expect(circlesIn(new Map([...packages].map(([name, siblings]) => [name, [...siblings]])))).toEqual([])
  })

  it("core's layers import only downward: api, crdt/record, crdt/document, base", () => {
    const layers = ['base/', 'crdt/document/', 'crdt/record/', 'api/'].map((name) => `packages/core/src/${name}`)
    const layerOf = (path: string) => layers.findIndex((layer) => path.startsWith(layer))
    const layered = [...graph].filter(([path]) => layerOf(path) >= 0)
    const upward = layered.flatMap(([path, { imports }]) =>
      imports.filter((target) => layerOf(target) > layerOf(path)).map((target) => `${path}: ${target}`),
    )
    expect(new Set(layered.map(([path]) => layerOf(path))).size).toBe(layers.length)
    expect(upward).toEqual([])
  })

  it("a region's shards, with the routing of their calls, import none of the folders that build on them", () => {
    const shards = [...graph].filter(([path]) => path.startsWith('packages/region/src/shards/'))
    const isInOtherFolder = (target: string) => /^packages\/region\/src\/(?!shards\/)[^/]+\//.test(target)
    const upward = shards.flatMap(([path, { imports }]) =>
      imports.filter(isInOtherFolder).map((target) => `${path}: ${target}`),
    )
    expect(shards.length).toBeGreaterThan(10)
    expect(upward).toEqual([])
  })

  it('every import resolves to an existing file', () => {
    for (const [path, { imports }] of graph)
      for (const target of imports) expect(graph.has(target), `${path}: ${target}`).toBe(true)
  })

  it('the cycle check detects the cycles in a sample graph', () => {
    const edges = new Map([
      ['a', ['b']],
      ['b', ['c', 'd']],
      ['c', ['a']],
      ['d', []],
      ['e', ['e']],
    ])
    expect(circlesIn(edges)).toEqual([['a', 'b', 'c'], ['e']])
  })
})
