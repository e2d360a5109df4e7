/** The fast path that edits an encoded document in place gives the same change, bytes and data as the general path. */
import type { ActorId, ChangeDelta, Data, Edit, FoldedDocument } from '@sojourn/core/internal'
import {
  decodeChange,
  diff,
  encodeRecord,
  isPlainObject,
  materialize,
  mutate,
  runDraft,
  setInView,
  type Value,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { anyHandler, anySession } from '#support/documents/handlers.js'
import type { Draft } from '#support/documents/list-world.js'
import { mapWorlds } from '#support/documents/map-worlds.js'
import { newRecordOf } from '#support/documents/records.js'
import {
  CHANGE_LIMITS,
  createdFold,
  leaf,
  MAX_DEPTH,
  pathsOf,
  pointerTo,
  receive,
  type World,
  withField,
  worlds,
} from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { seeded } from '#support/seeded.js'
import { decodeDocument } from '../../src/crdt/document/encoded/codec.js'
import { spliceList } from '../../src/crdt/document/encoded/list-splice.js'
import { spliceChange, spliceEdits } from '../../src/crdt/document/encoded/splice.js'
import { joinFolds } from '../../src/crdt/document/fold.js'
import { pointerSet } from '../../src/crdt/document/pointer.js'
import { tokensOf } from '../../src/crdt/document/token-lists.js'
import { sliceEncodedParts } from '../../src/crdt/record/codec.js'

const ACTOR = '0a'.repeat(16)

const bytesOf = (document: FoldedDocument): Uint8Array =>
  sliceEncodedParts(encodeRecord(newRecordOf(document, ACTOR))).document

/** The document after loading it from disk: its fields are in the order of its bytes. */
const rested = (fold: FoldedDocument): FoldedDocument => decodeDocument(bytesOf(fold))

const both = (maxSteps: number): fc.Arbitrary<World> => fc.oneof(worlds(maxSteps), mapWorlds(maxSteps / 5))

/** Some existing fields and some new ones, each with another scalar, or an increment for a counter. */
const value = fc.oneof(leaf, fc.integer({ min: -5, max: 5 }))
const changes = fc.array(fc.record({ pick: fc.nat(999), isNew: fc.boolean(), value }), {
  minLength: 1,
  maxLength: 3,
})

interface Draw {
  readonly pick: number
  readonly isNew: boolean
  readonly value: Value
}

const editsOf = (data: Data, draws: readonly Draw[]): Edit[] => {
  let next = data
  for (const { pick, isNew, value } of draws) {
    const paths = pathsOf(data)
    const objects = [[], ...paths.filter((path) => isPlainObject(at(data, path)))]
    const path = isNew ? [...objects[pick % objects.length]!, `n${pick % 3}`] : paths[pick % paths.length]
    if (path && !isPlainObject(at(data, path))) next = withField(next, path, value)
  }
  // By reference, so that each edit belongs to the object that was read.
  return diff(data, next, { maxDepth: MAX_DEPTH, counters: new Set(pathsOf(data).map(pointerTo)) })
}

const at = (data: Data, path: readonly string[]): unknown =>
  path.reduce<unknown>(
    (value, key) => (isPlainObject(value) && Object.hasOwn(value, key) ? value[key] : undefined),
    data,
  )

const expectSplicedEdits = (fold: FoldedDocument, actor: ActorId, edits: readonly Edit[]): boolean => {
  const spliced = spliceEdits(bytesOf(fold), () => actor, edits)
  if (spliced === undefined) return false
  const plain = mutate(fold, actor, edits)!
  expect([spliced.change]).toEqual(plain.changes.map(({ bytes, context }) => ({ bytes, context })))
  expect(new Uint8Array(spliced.document)).toEqual(new Uint8Array(bytesOf(plain.fold)))
  const view = setInView(materialize(fold), spliced.sets)
  const whole = materialize(plain.fold)
  expect(JSON.stringify(view.data)).toBe(JSON.stringify(whole.data))
  expect(view).toEqual(whole)
  expect(tokensOf(view.data)).toEqual(tokensOf(whole.data))
  return true
}

const expectSplicedChange = (fold: FoldedDocument, delta: ChangeDelta): boolean => {
  const { change, hash } = decodeChange(delta.bytes, CHANGE_LIMITS)
  const spliced = spliceChange(bytesOf(fold), change, hash, delta.context)
  if (spliced === undefined) return false
  const plain = receive(fold, delta)
  expect(new Uint8Array(spliced.document)).toEqual(new Uint8Array(bytesOf(plain)))
  const view = setInView(materialize(fold), spliced.sets)
  expect(view).toEqual(materialize(plain))
  return true
}

test('[REC-2] the draft of an update equals the data that was read, and shares no object with it', async () => {
  const objectsIn = (value: unknown): object[] =>
    typeof value === 'object' && value !== null ? [value, ...Object.values(value).flatMap(objectsIn)] : []
  await fc.assert(
    fc.property(both(20), ({ states }) => {
      const { data } = materialize(states.at(-1)!.fold)
      const { next, isAssigned } = runDraft(data, () => {})
      const read = new Set(objectsIn(data))
      expect(next).toStrictEqual(data)
      expect(objectsIn(next).filter((object) => read.has(object) || Object.isFrozen(object))).toEqual([])
      expect(diff(data, next, { maxDepth: MAX_DEPTH, isAssigned })).toEqual([])
    }),
    { numRuns: runs(30) },
  )
})

describe('editing an encoded document in place', () => {
  test('[REC-2] a local edit in place gives the same change, bytes and data as the general write path', async () => {
    let count = 0
    await fc.assert(
      fc.property(both(20), changes, fc.boolean(), ({ states, authors }, draws, isOurs) => {
        for (const [index, state] of states.entries()) {
          const fold = rested(state.fold)
          const actor = isOurs ? [...fold.seen.keys()][index % Math.max(1, fold.seen.size)] : undefined
          const edits = editsOf(materialize(fold).data, draws)
          if (expectSplicedEdits(fold, actor ?? ACTOR, edits)) count++
        }
        expect(authors.length).toBeGreaterThan(0)
      }),
      { numRuns: runs(300) },
    )
    expect(count).toBeGreaterThan(runs(300))
  })

  test("[REC-2] a peer's change that is applied in place gives the same bytes and data as the general write path", async () => {
    let count = 0
    await fc.assert(
      fc.property(both(20), changes, ({ states }, draws) => {
        for (const state of states) {
          const fold = rested(state.fold)
          const made = mutate(fold, ACTOR, editsOf(materialize(fold).data, draws))
          for (const delta of made?.changes ?? []) if (expectSplicedChange(fold, delta)) count++
          // Also try changes that are already known, concurrent, or missing their dependencies.
          for (const other of states.slice(0, 5))
            for (const delta of other.history.values()) if (expectSplicedChange(fold, delta)) count++
        }
      }),
      { numRuns: runs(100) },
    )
    expect(count).toBeGreaterThan(runs(100))
  })

  test('[REC-2] consecutive edits of single fields, top-level or nested, all take the in-place path', () => {
    const data = { views: 4, user: 'ada', cart: { tea: 1 }, roles: ['a'], big: 2 ** 40, at: new Date(5), none: null }
    let fold = rested(createdFold(data, '0b'.repeat(16)))
    let fields: Record<string, Value> = { ...data }
    for (const [path, value] of [
      [['user'], 'grace'],
      [['user'], 'x'.repeat(200)],
      [['cart', 'milk'], 2],
      [['cart', 'milk'], 3],
      [['roles'], ['b']],
      [['big'], 1.5],
      [['at'], 7],
      [['none'], new Date(9)],
      [['fresh'], true],
      [['views'], 5],
      [['views'], 3],
      [['cart', 'milk'], 4],
      [['cart', 'tea'], 9],
    ] as const) {
      const next = withField(fields as Data, path, value as Value)
      const counters = new Set(['/views', '/cart/tea'])
      const edits = diff(materialize(fold).data, next, { maxDepth: MAX_DEPTH, counters })
      expect(expectSplicedEdits(fold, ACTOR, edits), path.join('/')).toBe(true)
      const { changes } = mutate(fold, ACTOR, edits)!
      expect(expectSplicedChange(fold, changes[0]!), path.join('/')).toBe(true)
      fold = rested(receive(fold, changes[0]!))
      fields = next as Record<string, Value>
      expect(materialize(fold).data).toEqual(fields)
    }
  })

  test('[REC-2] an edit of a replaced object is left to the general write path, which drops it', () => {
    const before = rested(createdFold({ cart: { tea: 1 } }, '0b'.repeat(16)))
    const { data } = materialize(before)
    const edits = diff(data, withField(data, ['cart', 'milk'], 2), { maxDepth: MAX_DEPTH })
    expect(expectSplicedEdits(before, ACTOR, edits)).toBe(true)
    const isAssigned = () => true
    const assigned = diff(data, { cart: { honey: 1 } }, { maxDepth: MAX_DEPTH, isAssigned })
    const after = rested(mutate(before, '0c'.repeat(16), assigned)!.fold)
    expect(materialize(after).data).toEqual({ cart: { honey: 1 } })
    expect(spliceEdits(bytesOf(after), () => ACTOR, edits)).toBeUndefined()
    expect(mutate(after, ACTOR, edits)).toBeUndefined()
  })
})

describe('editing an encoded list in place', () => {
  const OPTIONS = [{}, {}, { merge: new Set(['/cart', '/roles']) }, { counters: pointerSet(['/cart/*/count']) }]

  test('[REC-2] an edit of a list gives the same change, bytes and data as the general write path', async () => {
    let count = 0
    await fc.assert(
      fc.property(fc.nat(), fc.constantFrom(...OPTIONS), fc.boolean(), (seed, options, isNested) => {
        const random = seeded(seed)
        const session = anySession(random)
        const folds = [0, 1].map(() => createdFold(isNested ? { shop: session } : session, ACTOR))
        for (let now = 1; now < 30; now++) {
          const [region, { run }] = [random.below(2), anyHandler(random)]
          const fold = rested(random.below(4) === 0 ? joinFolds(folds[region]!, folds[1 - region]!) : folds[region]!)
          const view = materialize(fold)
          const { next, isAssigned } = runDraft(view.fields, (draft: Draft) => void run(isNested ? draft.shop : draft))
          const edits = diff(view.fields, next, { ...options, maxDepth: MAX_DEPTH, isAssigned })
          const [actor, timeAfter] = [`0${region + 1}`.repeat(16), (latest: number) => Math.max(latest + 1, now)]
          const plain = mutate(fold, actor, edits, { timeAfter })
          folds[region] = plain?.fold ?? fold
          const [edit, other] = edits
          const spliced =
            edit?.kind === 'list' && !other && spliceList(bytesOf(fold), () => actor, edit, view.fields, timeAfter)
          if (!spliced) continue
          count++
          expect([spliced.change]).toEqual(plain!.changes)
          expect(new Uint8Array(spliced.document)).toEqual(new Uint8Array(bytesOf(plain!.fold)))
          const [derived, whole] = [setInView(view, spliced.sets), materialize(plain!.fold)]
          expect([JSON.stringify(derived), tokensOf(derived.data)]).toEqual([
            JSON.stringify(whole),
            tokensOf(whole.data),
          ])
        }
      }),
      { numRuns: runs(500) },
    )
    expect(count).toBeGreaterThan(runs(500))
  })
})
