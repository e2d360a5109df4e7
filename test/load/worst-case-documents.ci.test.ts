/** The CPU time for reading and editing documents that a peer has crafted to be expensive. */
import type { Change, FoldedDocument, LiveOp, LiveRecord, Op } from '@sojourn/core/internal'
import {
  decodeRecord,
  deriveView,
  diff,
  encodeRecord,
  MapNode,
  materialize,
  mutate,
  newIdleDeadline,
} from '@sojourn/core/internal'
import { describe, expect, test } from 'vitest'
import { cpuMs } from '#support/cpu-time.js'
import { MAX_DEPTH } from '#support/documents/worlds.js'
import { applyChange, changeFault, joinFolds } from '../../packages/core/src/crdt/document/fold.js'

const [A, B] = ['0a'.repeat(16), '0b'.repeat(16)] as const
const LIFE = { idle: newIdleDeadline(1_000, 0, A), limit: { createdAt: 0, deadline: 1_000, retainUntil: 1_000 } }
const MANY = 2 ** 24

const scalar = (counter: number, value: string | number): LiveOp => ({
  counter,
  actor: A,
  value,
  increments: undefined,
  time: 0,
})
const map = (counter: number, fields: Readonly<Record<string, readonly LiveOp[]>>, end = counter + 100): LiveOp => ({
  counter,
  actor: A,
  increments: undefined,
  time: 0,
  value: new MapNode(new Map(Object.entries(fields)), true, end),
})
/** A document as a peer sends it. */
const received = (fields: Readonly<Record<string, readonly LiveOp[]>>): FoldedDocument => {
  const seen = new Map([[A, { seq: 1, maxOp: MANY }]])
  const document: FoldedDocument = { seen, heads: [], registers: new Map(Object.entries(fields)) }
  return (decodeRecord(encodeRecord({ kind: 'live', ...LIFE, document })) as LiveRecord).document
}

const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index)
/** Empty maps, which are all equal. */
const empty = () => received({ cart: upTo(60_000).map((at) => map(at + 1, {}, at + 1)) })
const alike = () =>
  received({ cart: upTo(12_000).map((at) => map(1 + at * 10, { k: [scalar(2 + at * 10, 'same')] }, 9 + at * 10)) })
const different = () =>
  received({ cart: upTo(12_000).map((at) => map(1 + at * 10, { k: [scalar(2 + at * 10, at)] }, 9 + at * 10)) })
/** One map with many fields above many maps with few. */
const broad = () => {
  const small = upTo(12_000).map((at) => map(1 + at * 10, { x: [scalar(2 + at * 10, 'same')] }, 9 + at * 10))
  const fields = Object.fromEntries(upTo(30_000).map((at) => [`k${at}`, [scalar(200_001 + at, at)]]))
  return received({ cart: [...small, map(200_000, fields, 300_000)] })
}
/** At each level two maps that show as one, and much data at the bottom. */
const deep = () => {
  const bottom = Object.fromEntries(upTo(30_000).map((at) => [`k${at}`, [scalar(1_001 + at, 'x')]]))
  let inner = map(1_000, bottom, MANY)
  for (let depth = 250; depth > 0; depth--)
    inner = map(depth * 3, { k: [map(depth * 3 + 1, {}, depth * 3 + 2), inner] }, MANY)
  return received({ k: [inner] })
}

describe('worst-case documents', () => {
  test.each([
    ['maps of one field that are all empty', empty],
    ['maps of one field that are alike', alike],
    ['maps of one field that all differ', different],
    ['a map of many fields beside many maps', broad],
    ['two maps at each of many levels', deep],
  ])('reads, edits and merges stay fast for a document with %s', (_, make) => {
    const fold = make()
    const before = cpuMs()
    const view = materialize(fold)
    const [key] = Object.keys(view.data) as [string]
    const edited = mutate(fold, B, [
      { kind: 'set', path: `/${key}/new`, value: 1 },
      { kind: 'delete', path: `/${key}/k` },
      { kind: 'set', path: `/${key}/x`, value: 2 },
    ])!
    expect(deriveView(view, fold, edited.fold)!.data).toEqual(materialize(edited.fold).data)
    expect(joinFolds(fold, edited.fold)).toBe(edited.fold)
    // Replacing it removes it.
    const whole = mutate(edited.fold, B, diff(view.data, { [key]: 'gone' }, { maxDepth: MAX_DEPTH }))!
    expect(materialize(whole.fold).data).toEqual({ [key]: 'gone' })
    // Comparing all pairs would take minutes.
    expect(cpuMs() - before).toBeLessThan(8_000)
  })

  // A separate search for each overwritten value would take many seconds.
  test('a change that refers to many of the 100,000 concurrent values of one field is applied quickly', () => {
    const fold = received({ n: upTo(100_000).map((at) => scalar(at + 1, 1)) })
    const preds = upTo(16_000).map((at) => ({ counter: 80_001 + at, actor: A }))
    const change = { actor: B, seq: 1, startOp: MANY + 1, deps: [] }
    const place = { obj: undefined, key: 'n' } as const
    const hostile: Change[] = [
      { ...change, ops: [{ action: 'del', ...place, pred: preds }] },
      { ...change, ops: preds.slice(0, 500).map((pred): Op => ({ action: 'inc', ...place, value: 1, pred: [pred] })) },
    ]
    const before = cpuMs()
    for (const one of hostile) {
      expect(changeFault(fold, one)).toBeUndefined()
      expect(materialize(applyChange(fold, one, 'ab'.repeat(32))).data).toEqual({ n: 1 })
    }
    expect(applyChange(fold, hostile[0]!, 'ab').registers.get('n')).toHaveLength(84_000)
    expect(cpuMs() - before).toBeLessThan(8_000)
  })
})
