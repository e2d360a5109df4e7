/** A peer's edit of a list has the same outcome on the record's bytes as on the general path, even if it is forged. */
import {
  type ChangeDelta,
  decodeChange,
  diff,
  encodeRecord,
  type FoldedDocument,
  isSojournError,
  type LiveRecord,
  materialize,
  mutate,
  runDraft,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { anyHandler, anySession } from '#support/documents/handlers.js'
import type { Draft, Change as Handler } from '#support/documents/list-world.js'
import { newRecordOf } from '#support/documents/records.js'
import { CHANGE_LIMITS, createdFold, MAX_DEPTH } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { type Seeded, seeded } from '#support/seeded.js'
import { conversionActorOf } from '../../src/crdt/document/arrays/conversion.js'
import { encodeChange } from '../../src/crdt/document/automerge/change.js'
import type { Change, Op } from '../../src/crdt/document/automerge/op.js'
import { joinFolds, MAX_MAP_DEPTH } from '../../src/crdt/document/fold.js'
import { idOf, isMap, type LiveMap, type Registers } from '../../src/crdt/document/live.js'
import { decodeTrustedRecord, documentOf } from '../../src/crdt/record/codec.js'
import type { Item } from '../../src/crdt/record/item.js'
import { applyItem } from '../../src/crdt/record/merge.js'

const ACTORS = ['01'.repeat(16), '02'.repeat(16)] as const
const CONTEXT = { now: 1_000 }
const KEY = 'ab'.repeat(16)

const outcomeOf = (record: LiveRecord, delta: ChangeDelta) => {
  try {
    const item = { type: 'changes', key: KEY, changes: [delta], idle: undefined } as Item
    const { next, sets, isMissing, conflicts, event } = applyItem(record, item, CONTEXT, /* hasView */ false)
    const bytes = next && Buffer.from(encodeRecord(next, documentOf(next))).toString('hex')
    return { path: next && documentOf(next) && !sets ? 'in place' : 'other', bytes, isMissing, conflicts, event }
  } catch (error) {
    if (!isSojournError(error, 'CHANGE_INVALID')) throw error
    return { path: 'refused', reason: error.message }
  }
}

/** Applies a change to the encoded and to the decoded record. Returns the path that the encoded one has taken. */
const expectSameOutcome = (fold: FoldedDocument, delta: ChangeDelta): string => {
  const decoded = newRecordOf(fold, ACTORS[0])
  const outcome = outcomeOf(decodeTrustedRecord(encodeRecord(decoded)) as LiveRecord, delta)
  expect(outcome).toEqual({ ...outcomeOf(decoded, delta), path: outcome.path })
  return outcome.path
}

const write = (fold: FoldedDocument, actor: string, handler: Handler, options = {}) => {
  const { fields } = materialize(fold)
  const { next, isAssigned } = runDraft(fields, (draft: Draft) => void handler(draft))
  const edits = diff(fields, next, { ...options, maxDepth: MAX_DEPTH, isAssigned })
  return mutate(fold, actor, edits, { timeAfter: (latest) => latest + 1 })
}

/** Yields the writes of two regions that sometimes merge, each with the documents that might receive it. */
const writesOf = function* (random: Seeded) {
  const isNested = random.below(2) === 0
  const options = random.below(2) === 0 ? {} : { merge: new Set(['/cart', '/roles']) }
  const session = anySession(random)
  const folds = ACTORS.map(() => createdFold(isNested ? { shop: session } : session, ACTORS[0]))
  for (let step = 0; step < 30; step++) {
    const [region, { run }] = [random.below(2), anyHandler(random)]
    const concurrent = folds[1 - region]!
    const before = random.below(4) === 0 ? joinFolds(folds[region]!, concurrent) : folds[region]!
    const made = write(before, ACTORS[region]!, (draft) => run(isNested ? draft.shop : draft), options)
    folds[region] = made?.fold ?? before
    if (made) yield { before, concurrent, after: made.fold, delta: made.changes.at(-1)! }
  }
}

/** Returns a deletion of each value in a document. */
const deletionsIn = (registers: Registers, map?: LiveMap): Op[] =>
  [...registers].flatMap(([key, register]) =>
    register.flatMap((live): Op[] => [
      { action: 'del', obj: map && idOf(map), key, pred: [idOf(live)] },
      ...(isMap(live) ? deletionsIn(live.value.registers, live) : []),
    ]),
  )

/** Alters a change in one place, mostly with ids and keys that the document has. */
const forge = (change: Change, fold: FoldedDocument, { below }: Seeded): Change => {
  const pick = <T>(all: readonly T[]): T => all[below(all.length)]!
  const { ops } = change
  const at = below(ops.length)
  const op = ops[at]!
  const other = pick(pick([ops, deletionsIn(fold.registers)]))
  const forgeries: Partial<Change>[] = [
    { ops: ops.with(at, { ...op, key: other.key }) },
    { ops: ops.with(at, { ...op, obj: other.obj }) },
    { ops: ops.with(at, { ...op, obj: op.obj && { ...op.obj, actor: pick(ACTORS) } }) },
    { ops: ops.with(at, { ...op, pred: other.pred }) },
    { ops: ops.with(at, { ...op, pred: [...op.pred, { counter: change.startOp - 1, actor: 'ff'.repeat(16) }] }) },
    { ops: ops.with(at, { ...op, action: pick(['set', 'inc', 'del', 'make'] as const), value: 1 } as Op) },
    { ops: ops.with(at, { ...op, action: 'set', value: pick([false, null, Uint8Array.of(below(9), 1)]) }) },
    { ops: ops.length > 1 ? ops.toSpliced(at, 1) : ops },
    { ops: [...ops, other] },
    { ops: [...ops, { ...other, action: 'set', value: false }] },
    pick([{ seq: change.seq + 1 }, { startOp: change.startOp + 1 }, { deps: [] }, { time: undefined }]),
    { actor: conversionActorOf({ counter: 0, actor: change.actor }), seq: 1 },
  ]
  return { ...change, ...pick(forgeries) }
}

const changeOf = ({ bytes }: ChangeDelta): Change => decodeChange(bytes, CHANGE_LIMITS).change
const deltaOf = (change: Change): ChangeDelta => ({ bytes: encodeChange(change).bytes, context: [] })
const countOf = (paths: readonly string[], path: string): number => paths.filter((each) => each === path).length

test("[REC-2] a peer's edit of a list gives the same bytes on both paths, also if it is concurrent or known", async () => {
  const paths: string[] = []
  await fc.assert(
    fc.property(fc.nat(), (seed) => {
      for (const { delta, ...folds } of writesOf(seeded(seed)))
        for (const fold of Object.values(folds)) paths.push(expectSameOutcome(fold, delta))
    }),
    { numRuns: runs(100) },
  )
  expect(countOf(paths, 'in place')).toBeGreaterThan(runs(100))
})

test('[REC-2] a forged edit of a list gives the same bytes, or the same refusal, on both paths', async () => {
  const paths: string[] = []
  await fc.assert(
    fc.property(fc.nat(), (seed) => {
      const random = seeded(seed)
      for (const { delta, before } of writesOf(random)) {
        if (expectSameOutcome(before, delta) !== 'in place') continue
        for (let count = 0; count < 30; count++)
          paths.push(expectSameOutcome(before, deltaOf(forge(changeOf(delta), before, random))))
      }
    }),
    { numRuns: runs(60) },
  )
  for (const path of ['in place', 'other', 'refused']) expect(countOf(paths, path), path).toBeGreaterThan(runs(60))
})

/** A document whose cart is already a list. */
const CART = write(createdFold({ cart: [{ sku: 'a' }, { sku: 'b' }] }, ACTORS[0]), ACTORS[0], (s) =>
  s.cart.push('c'),
)!.fold
const editOf = (handler: Handler): ChangeDelta => write(CART, ACTORS[1], handler)!.changes[0]!

test.each<[string, string, Handler]>([
  ['a push', 'in place', (s) => s.cart.push({ sku: 'd', options: { größe: 'M' } })],
  ['a removal', 'in place', (s) => s.cart.shift()],
  ['a replacement', 'in place', (s) => s.cart.splice(0, 1, { sku: 'a', isGift: true })],
  ['nine new elements', 'in place', (s) => s.cart.push(...'123456789')],
  ['ten new elements', 'other', (s) => s.cart.push(...'0123456789')],
])('[REC-2] a peer applies an edit of a few elements in place: %s takes the path "%s"', (_, path, handler) => {
  expect(expectSameOutcome(CART, editOf(handler))).toBe(path)
})

test('[REC-2] a new element may nest maps up to the limit, and no deeper', () => {
  const push = changeOf(editOf((s) => s.cart.push({})))
  const pathAt = (depth: number) => {
    // The list, the element and its value are the first three maps.
    const ops = [...push.ops]
    while (ops.length < depth)
      ops.push({
        action: 'make',
        obj: { counter: push.startOp + ops.length - 1, actor: push.actor },
        key: 'a',
        pred: [],
      })
    return expectSameOutcome(CART, deltaOf({ ...push, ops }))
  }
  expect([100, MAX_MAP_DEPTH, MAX_MAP_DEPTH + 1].map(pathAt)).toEqual(['in place', 'other', 'refused'])
})

test('[REC-2] an element whose key is not in ASCII is left to the general path', () => {
  const push = changeOf(editOf((s) => s.cart.push('d')))
  const ops = push.ops.with(0, { ...push.ops[0]!, key: 'é' })
  expect(expectSameOutcome(CART, deltaOf({ ...push, ops }))).toBe('other')
})
