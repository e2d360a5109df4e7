/** Overlapping requests with the default options, compared with the same requests in sequence. */
import { isDeepStrictEqual } from 'node:util'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import {
  anyHandler,
  anySession,
  type Handler,
  isAmong,
  isKept,
  ordersOf,
  serially,
} from '#support/documents/handlers.js'
import { type Draft, listRegions, meet } from '#support/documents/list-world.js'
import { runs } from '#support/runs.js'
import { type Seeded, seeded } from '#support/seeded.js'

const changedFields = (data: Draft, handler: Handler): string[] =>
  Object.keys(data).filter((key) => !isDeepStrictEqual(data[key], serially(data, [handler])[key]))

/** All requests read the same data, and each writes in its region. */
const overlap = ({ below }: Seeded, data: Draft, handlers: readonly Handler[], regionCount: number) => {
  const regions = listRegions(data).slice(0, regionCount)
  // Half of the sessions have lists already.
  if (below(2) === 0)
    for (const key of ['cart', 'roles']) for (const edit of ['push', 'pop']) regions[0]!.write((s) => s[key][edit](0))
  meet(regions)
  const reads = regions.map((region) => region.data)
  /** The requests that have changed only fields which their region had deleted. */
  const absorbed: Handler[] = []
  for (const [index, handler] of handlers.entries()) {
    const at = index < regionCount ? index : below(regionCount)
    regions[at]!.now += 1 + below(3)
    regions[at]!.write(handler.run, {}, reads[at])
    if (changedFields(data, handler).every((key) => regions[at]!.data[key] === undefined)) absorbed.push(handler)
  }
  const isByRecords = below(3) === 0
  if (isByRecords) for (const to of regions) for (const from of regions) to.join(from)
  else meet(regions)
  for (const region of regions) expect(JSON.stringify(region.data)).toBe(JSON.stringify(regions[0]!.data))
  const conflicts = regions.flatMap((region) => region.conflicts)
  return { result: structuredClone(regions[0]!.data), conflicts, isByRecords, absorbed }
}

describe.each([
  ['two requests in one region', 2, 1],
  ['two requests in two regions', 2, 2],
  ['three requests in one region', 3, 1],
  ['three requests in two regions', 3, 2],
  ['three requests in three regions', 3, 3],
])('with the default options', (requests, requestCount, regionCount) => {
  test(`${requests} act like some of them in sequence, and each lost edit is reported`, () =>
    fc.assert(
      fc.property(fc.noShrink(fc.noBias(fc.integer())), (seed) => {
        const random = seeded(seed)
        const data = anySession(random)
        const handlers = Array.from({ length: requestCount }, () => anyHandler(random))
        const { result, conflicts, isByRecords, absorbed } = overlap(random, data, handlers, regionCount)
        const story = `${handlers.map(({ name }) => name).join(' | ')}: ${JSON.stringify([data, result, conflicts])}`

        const orders = ordersOf(handlers).slice(1)
        const results = orders.map((order) => serially(data, order))
        // A documented limitation: a request changes two fields, and a later one overwrites one of them.
        const isByField = handlers.some((handler) => changedFields(data, handler).length > 1)
        const fieldOf = (key: string) => results.map((one) => one[key])
        if (isByField) for (const key of Object.keys(data)) expect(isAmong(result[key], fieldOf(key)), story).toBe(true)
        else expect(isAmong(result, results), story).toBe(true)

        const items = new Set(handlers.map(({ item }) => item))
        if (items.size === requestCount && !items.has(undefined)) {
          const ofAll = results.filter((_, at) => orders[at]!.length === requestCount)
          expect([isAmong(result, ofAll), conflicts], story).toEqual([true, []])
        }

        // A record has no trace of a deleted field, or of the items that were removed from it afterwards.
        const leavesNoTrace = (handler: Handler) =>
          handler.name.startsWith('delete') || (absorbed.includes(handler) && /revoke|filter/.test(handler.name))
        const traceable = handlers.filter((handler) => !(isByRecords && regionCount > 1 && leavesNoTrace(handler)))
        const isLost = traceable.some((handler) => !isKept(data, serially(data, [handler]), result))
        if (isLost) expect(conflicts, story).not.toEqual([])
      }),
      { numRuns: runs(400), examples: [[-1979344870]] },
    ))
})
