/** Views that are read directly from a document's bytes, compared with those of the general path. */
import type { Data, FoldedDocument, View } from '@sojourn/core/internal'
import {
  diff,
  encodeRecord,
  isSojournError,
  materialize,
  mutate,
  readView,
  runDraft,
  setInView,
} from '@sojourn/core/internal'
import fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { cpuMs } from '#support/cpu-time.js'
import { anyHandler, anySession } from '#support/documents/handlers.js'
import type { Draft } from '#support/documents/list-world.js'
import { mapWorlds } from '#support/documents/map-worlds.js'
import { newRecordOf } from '#support/documents/records.js'
import { createdFold, MAX_DEPTH, worlds } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { joinFolds } from '../../src/document/fold.js'
import { tokensOf } from '../../src/document/identity.js'
import { sliceEncodedParts } from '../../src/record/codec.js'

const ACTOR = '0a'.repeat(16)

const bytesOf = (document: FoldedDocument): Uint8Array =>
  sliceEncodedParts(encodeRecord(newRecordOf(document, ACTOR))).document

const isFrozenThrough = (value: unknown): boolean =>
  typeof value !== 'object' ||
  value === null ||
  value instanceof Date ||
  value instanceof Uint8Array ||
  (Object.isFrozen(value) && Object.values(value).every(isFrozenThrough))

const expectSameView = (fold: FoldedDocument): void => {
  const [read, whole] = [readView(bytesOf(fold), 'STORE_CORRUPT'), materialize(fold)]
  const shown = ({ data }: View) => [data, JSON.stringify(data), tokensOf(data), isFrozenThrough(data)]
  expect(shown(read)).toStrictEqual(shown(whole))
}

/** The states of two regions that edit the arrays of one session, and sometimes merge. */
const listStates = (seed: number): FoldedDocument[] => {
  const random = seeded(seed)
  const folds = new Array<FoldedDocument>(2).fill(createdFold(anySession(random), ACTOR))
  const merge = random.below(2) === 0 ? new Set(['/cart', '/roles']) : undefined
  return Array.from({ length: 30 }, (_, now) => {
    const [region, { run }] = [random.below(2), anyHandler(random)]
    const fold = random.below(4) === 0 ? joinFolds(folds[region]!, folds[1 - region]!) : folds[region]!
    const { data } = materialize(fold)
    const { next, isAssigned } = runDraft(data, (draft: Draft) => void run(draft))
    const edits = diff(data, next, { merge, maxDepth: MAX_DEPTH, isAssigned })
    const timeAfter = (latest: number) => Math.max(latest + 1, now)
    folds[region] = mutate(fold, `0${region + 1}`.repeat(16), edits, { timeAfter })?.fold ?? fold
    return folds[region]
  })
}

describe('a view that is read from the bytes', () => {
  test('[CONV-1] has the data, order and identities of the general path, for any objects', () => {
    const property = fc.property(fc.oneof(worlds(20), mapWorlds(5)), ({ states }) => {
      for (const { fold } of states) expectSameView(fold)
    })
    fc.assert(property, { numRuns: runs(500) })
  })

  test('[CONV-1] has the data, order and identities of the general path, for any lists', () => {
    fc.assert(
      fc.property(fc.nat(), (seed) => listStates(seed).forEach(expectSameView)),
      { numRuns: runs(300) },
    )
  })

  test.each<[string, Data]>([
    ['an empty key', { '': 1, inner: { '': [2] } }],
    ['keys that differ only beyond ASCII', { a: { é: 1, 'Ã©': 2, '\ufffd': 3 }, b: { 'Ã©': 1, é: 2 } }],
    ['more fields than it sorts itself', { map: Object.fromEntries([...Array(300).keys()].map((n) => [`k${-n}`, n])) }],
  ])('[DATA-1] has %s', (_, data) => expectSameView(createdFold(data, ACTOR)))

  test('[MEMORY-5] decodes no object or array for a write of another field', () => {
    const bytes = bytesOf(createdFold({ cart: [{ sku: 'tea' }], views: 1 }, ACTOR))
    const view = readView(bytes, 'STORE_CORRUPT')
    const next = setInView(view, [{ path: ['views'], value: 2 }])
    expect(diff(view.fields, next.fields, { maxDepth: MAX_DEPTH })).toMatchObject([{ path: '/views', value: 2 }])
    // Only a cart that is still undecoded shows this.
    bytes.set(Buffer.from('cup'), Buffer.from(bytes).indexOf('tea'))
    expect(next.data).toEqual({ cart: [{ sku: 'cup' }], views: 2 })
  })

  test('[NET-7] fails quickly and with a code, or gives data, for any damage to the bytes', () => {
    const damages = fc.array(fc.tuple(fc.nat(), fc.constantFrom(0, 1, 2, 8, 9, 0x7f, 0x80, 0xff), fc.nat(9)), {
      minLength: 1,
      maxLength: 3,
    })
    const documents = [1, 2, 3].flatMap(listStates).map(bytesOf)
    const property = fc.property(fc.constantFrom(...documents), damages, fc.nat(3), (document, changes, cut) => {
      const bytes = document.slice(0, document.length - cut)
      for (const [at, byte, count] of changes) bytes.fill(byte, at % bytes.length, (at % bytes.length) + count)
      const before = cpuMs()
      try {
        expect(isFrozenThrough(readView(bytes, 'FRAME_INVALID').data)).toBe(true)
      } catch (error) {
        if (!isSojournError(error, 'FRAME_INVALID')) throw error
      }
      expect(cpuMs() - before).toBeLessThan(2_000)
    })
    fc.assert(property, { numRuns: runs(10_000) })
  })

  test('[NET-7] refuses the key __proto__', () => {
    const bytes = bytesOf(createdFold({ inner: { __PROTO__: { isAdmin: true } } }, ACTOR))
    bytes.set(Buffer.from('proto'), Buffer.from(bytes).indexOf('PROTO'))
    expect(() => readView(bytes, 'FRAME_INVALID').data).toThrow(/FRAME_INVALID.*reserved/)
  })
})
