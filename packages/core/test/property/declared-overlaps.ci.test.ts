/** Overlapping requests that edit a cart, with any choice of `counters`, `merge` and `atomic`. */
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import {
  anyCartHandler,
  anyCartSession,
  anyDeclared,
  anyLayout,
  type CartHandler,
  type CartLayout,
  linesOf,
  pointerOfLines,
} from '#support/documents/carts.js'
import { isAmong } from '#support/documents/handlers.js'
import { type Declared, type Draft, type ListRegion, listRegions, meet } from '#support/documents/list-world.js'
import { runs } from '#support/runs.js'
import { type Seeded, seeded } from '#support/seeded.js'
import { isAtOrBelow, pointerSet } from '../../src/crdt/document/pointer.js'

interface History {
  readonly layout: CartLayout
  readonly declared: Declared
  readonly handlers: readonly CartHandler[]
  readonly initial: Draft
  /** The data that each handler has left. */
  readonly saved: readonly Draft[]
  readonly merged: Draft
  readonly isReported: boolean
  /** All of the above and the order of events, for the message of a failure. */
  readonly story: string
}

/** Returns regions that hold this session. Half of them got its cart by a write, which stores it by the options. */
const regionsWith = ({ below }: Seeded, initial: Draft, declared: Declared): readonly ListRegion[] => {
  if (below(2) === 0) return listRegions(initial)
  const regions = listRegions({ user: initial.user })
  regions[0].write((session) => Object.assign(session, structuredClone(initial)), declared)
  meet(regions)
  return regions
}

/**
 * Runs random requests. Most have read the first state of the session. The others read what their region has by then,
 * which may include some writes of other regions.
 */
const play = (random: Seeded, requestCount: number, regionCount: number): History => {
  const { below } = random
  const layout = anyLayout(random)
  const declared = anyDeclared(random, layout)
  const initial = anyCartSession(random, layout)
  const handlers = Array.from({ length: requestCount }, (_, index) => anyCartHandler(random, layout, 2 + index))
  const regions = regionsWith(random, initial, declared).slice(0, regionCount)
  const firstReads = regions.map((region) => region.data)
  const steps: string[] = []
  const saved: Draft[] = []
  for (const handler of handlers) {
    const at = below(regionCount)
    const region = regions[at]!
    const isFresh = below(3) === 0
    region.now += 1 + below(3)
    saved.push(structuredClone(region.write(handler.run, declared, isFresh ? region.data : firstReads[at])))
    steps.push(`${handler.name} in ${at}, on the ${isFresh ? 'current' : 'first'} state`)
    if (below(2) === 0) continue
    const receiver = below(regionCount)
    regions[receiver]!.take(region)
    steps.push(`${receiver} hears of ${at}`)
  }
  if (below(3) === 0) for (const to of regions) for (const from of regions) to.join(from)
  else meet(regions)
  const merged = structuredClone(regions[0]!.data)
  const story = JSON.stringify({ declared, initial, steps, saved, merged })
  for (const region of regions) expect(JSON.stringify(region.data), story).toBe(JSON.stringify(merged))
  const isReported = regions.some((region) => region.conflicts.length > 0)
  return { layout, declared, handlers, initial, saved, merged, isReported, story }
}

const typeOf = (value: unknown): string => {
  if (value === null) return 'null'
  return Array.isArray(value) ? 'array' : typeof value
}

/** Returns the values in a session by their pointers, with `*` for each line and each item of an array. */
const valuesByPattern = (layout: CartLayout, sessions: readonly Draft[]): Map<string, Draft[]> => {
  const values = new Map<string, Draft[]>()
  const visit = (value: Draft, pattern: string) => {
    values.set(pattern, [...(values.get(pattern) ?? []), value])
    if (typeof value !== 'object' || value === null) return
    const isCollection = Array.isArray(value) || pattern === pointerOfLines(layout)
    for (const [key, child] of Object.entries(value)) visit(child, `${pattern}/${isCollection ? '*' : key}`)
  }
  for (const session of sessions) visit(session, '')
  return values
}

/** Returns the places where the merged session has a type that no handler left, or lacks a field that all left. */
const strangeShapes = ({ layout, saved, merged }: History): string[] => {
  const left = valuesByPattern(layout, saved)
  const faults: string[] = []
  for (const [pattern, values] of valuesByPattern(layout, [merged])) {
    const models = left.get(pattern) ?? []
    const isRecord = typeOf(models[0]) === 'object' && pattern !== pointerOfLines(layout)
    const required = isRecord ? Object.keys(models[0]).filter((key) => models.every((model) => key in model)) : []
    for (const value of values) {
      if (!models.some((model) => typeOf(model) === typeOf(value))) faults.push(`${pattern} is ${typeOf(value)}`)
      else for (const key of required) if (!(key in value)) faults.push(`${pattern} lacks ${key}`)
    }
  }
  return faults
}

/** Returns the places with a value that no handler left there. Only counters, objects and arrays may have a new one. */
const strangeValues = ({ layout, declared, saved, merged }: History): string[] => {
  const left = valuesByPattern(layout, saved)
  const atomic = pointerSet(declared.atomic)
  const faults: string[] = []
  for (const [pattern, values] of valuesByPattern(layout, [merged])) {
    const isAtomic = atomic !== undefined && isAtOrBelow(atomic, pattern)
    const canMerge = typeof values[0] === 'object' || declared.counters?.includes(pattern)
    if (canMerge && !isAtomic) continue
    if (!values.every((value) => isAmong(value, left.get(pattern) ?? []))) faults.push(pattern)
  }
  return faults
}

/** Returns the merged lines that only one handler has seen, but that differ from the line which it left. */
const mixedLines = ({ layout, initial, saved, merged }: History): Draft[] => {
  const left = [initial, ...saved].flatMap((session) => linesOf(layout, session))
  return linesOf(layout, merged).filter((line) => {
    const versions = left.filter(({ sku, addedAt }) => sku === line.sku && addedAt === line.addedAt)
    return versions.length === 1 && !isAmong(line, versions)
  })
}

const quantityOf = (layout: CartLayout, session: Draft, sku: string): number =>
  linesOf(layout, session).reduce((sum, line) => sum + (line.sku === sku ? line.quantity : 0), 0)

/** For requests that only add products: none counts twice, and a lost line or declared increment is reported. */
const checkAdditions = ({ layout, declared, handlers, initial, merged, isReported, story }: History): void => {
  for (const { sku } of handlers) {
    const clicks = handlers.filter((handler) => handler.sku === sku).length
    const added = quantityOf(layout, merged, sku) - quantityOf(layout, initial, sku)
    expect(added, story).toBeLessThanOrEqual(clicks)
    expect(added, story).toBeGreaterThanOrEqual(isReported ? 0 : 1)
    // Equal items of an array count once, and so do equal atomic values.
    const addsUp = declared.counters?.length && !declared.atomic?.length && !layout.isArray
    if (addsUp && !isReported) expect(added, story).toBe(clicks)
    if (addsUp && !layout.hasTimes) expect(added, story).toBe(clicks)
  }
}

test.each([
  ['two requests in one region', 2, 1],
  ['two requests in two regions', 2, 2],
  ['three requests in one region', 3, 1],
  ['three requests in two regions', 3, 2],
  ['three requests in three regions', 3, 3],
])('with any options, %s leave only shapes that a handler left', (_, requests, regions) =>
  fc.assert(
    fc.property(fc.noShrink(fc.noBias(fc.integer())), (seed) => {
      const history = play(seeded(seed), requests, regions)
      expect(strangeShapes(history), history.story).toEqual([])
      expect(strangeValues(history), history.story).toEqual([])
      // Lines with different times are different objects, unless `merge` makes every assignment an edit.
      const areLinesDistinct = history.layout.hasTimes && !history.declared.merge?.length
      if (areLinesDistinct) expect(mixedLines(history), history.story).toEqual([])
      if (history.handlers.every(({ kind }) => kind === 'add')) checkAdditions(history)
    }),
    { numRuns: runs(300) },
  ),
)
