/** The compact form of writes and answers, which lists only the fields that changed. */
import { type Data, mutableCopy, sameValue, tokensOf } from '@sojourn/core/internal'
import { editsBetween } from '@sojourn/wire'
import fc from 'fast-check'
import { afterEach, expect, it } from 'vitest'
import { SECRET } from '../../../../test/support/regions/region.js'
import { Opened } from '../../../../test/support/regions/serve.js'
import { runs } from '../../../../test/support/runs.js'
import { difference } from '../../../client/src/difference.js'
import { editedPart } from '../../src/client/field-edits.js'

const opened = new Opened()
afterEach(() => opened.close())

type Plain = Record<string, unknown>

const key = fc.constantFrom('a', 'b', 'n', '7', 'a/b', 'constructor')
const scalar = fc.constantFrom<unknown>(0, 1, 2, 1.5, 'x', '', true, null)
const other = fc.constantFrom<unknown>(-0, '\ufeffx', [], [1], {}, { a: 1 }, { a: { b: 2 } }, new Date(5))
/** Undefined deletes the field. */
const value = fc.oneof({ weight: 6, arbitrary: scalar }, { weight: 2, arbitrary: fc.constant(undefined) }, other)
const changes = fc.array(fc.tuple(fc.array(key, { minLength: 1, maxLength: 3 }), value), { maxLength: 3 })
type Changes = readonly (readonly [path: readonly string[], value: unknown])[]

const START = { a: { a: { b: 1 }, n: 1 }, b: 'x', n: 0, list: [{ id: 1 }] }

/** A path ends at the first value that is not an object. */
const changed = (data: object, all: Changes): Plain => {
  const next = mutableCopy(data) as Plain
  for (const [path, given] of all) {
    let object = next
    let depth = 0
    const isInner = (inner: unknown) => Object.getPrototypeOf(inner ?? 0) === Object.prototype
    while (depth < path.length - 1 && isInner(object[path[depth]!])) object = object[path[depth++]!] as Plain
    if (given === undefined) delete object[path[depth]!]
    else object[path[depth]!] = structuredClone(given)
  }
  return next
}

it('[REC-2] a list of field edits describes the same write as the old and new data from which it was derived', () => {
  let listed = 0
  fc.assert(
    fc.property(changes, changes, key, (earlier, later, assigned) => {
      const base = changed(START, earlier)
      const next = changed(base, later)
      const isAssigned = (_is: object, _was: object, path: string) => path === `/${assigned}`
      const edits = editsBetween(base, next, { continues: (...all) => !isAssigned(...all), isSame: sameValue })
      if (edits === undefined) return
      listed += edits.length
      const parts = { base: editedPart(edits, 'was'), next: editedPart(edits, 'is'), assigned: [], origins: [] }
      expect(parts).toEqual(difference(base, next, { isAssigned }))
    }),
    { numRuns: runs(2_000) },
  )
  expect(listed).toBeGreaterThan(50)
})

it("[REC-2] the session that a client derives from a write's reply equals the server's, even after missed writes", async () => {
  const { replica, url, listener } = await opened.serve({ region: { subjectKey: SECRET } })
  const [client, earlier] = [
    await opened.connect({ url }),
    await opened.connect({ url, connection: { maxVersion: 7 } }),
  ]
  const shown = ({ data, ...session }: { readonly data: object; readonly written?: string | undefined }) => ({
    ...session,
    // With the order of its keys.
    data: [data, JSON.stringify(data), Object.isFrozen(data), tokensOf(data as Data)],
  })
  const step = fc.record({ changes, by: fc.constantFrom('client', 'client', 'client', 'earlier', 'replica') })
  await fc.assert(
    fc.asyncProperty(fc.array(step, { minLength: 4 }), async (steps) => {
      const { id } = await client.create<object>(START, { subject: 'ada' })
      let base: object = (await client.get(id))!.data
      for (const { changes, by } of steps) {
        const writer = by === 'client' ? client : by === 'earlier' ? earlier : replica
        // A counter that another writer has overwritten with a different type refuses increments. -0 is a float.
        const { n = 0 } = (await replica.get<Plain>(id))!.data
        const counters = Number.isInteger(n) && !Object.is(n, -0) ? ['/n'] : []
        const made = await writer.replace(id, changed(base, changes), { base, counters })
        const held = (await replica.get(id))!
        expect([shown(made), made.written]).toEqual([shown(held), held.written])
        if (by === 'client') base = made.data
      }
    }),
    { numRuns: runs(150) },
  )

  const { id, data } = await client.create({ n: 0, text: 'x'.repeat(10_000) })
  const { bytesIn, bytesOut } = listener.status().totals
  expect((await client.replace(id, { ...data, n: 1 }, { base: data })).data).toEqual({ ...data, n: 1 })
  const { totals } = listener.status()
  expect(totals.bytesIn - bytesIn + totals.bytesOut - bytesOut).toBeLessThan(500)
})
