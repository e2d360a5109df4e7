/** Automerge builds the same document as Sojourn from the same changes. */
import * as A from '@automerge/automerge'
import {
  type ChangeDelta,
  decodeChange,
  EMPTY_FOLD,
  type FoldedDocument,
  isMap,
  type LiveOp,
  type Registers,
  type Scalar,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { CHANGE_LIMITS, dataOf, play, receive, worlds } from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import type { ChangeHash } from '../../src/crdt/document/automerge/op.js'
import { liveValue } from '../../src/crdt/document/live.js'

type Doc = A.Doc<Record<string, unknown>>

const automergeOf = (changes: readonly Uint8Array[]): Doc =>
  A.applyChanges(A.init<Record<string, unknown>>(), [...changes])[0]

type Shown = readonly [type: string, ...rest: unknown[]]
interface Backend {
  keys(object: string): string[]
  getAll(object: string, key: string): Shown[]
}

/** A scalar as Automerge holds it. */
const scalarOf = ([type, value]: Shown): Scalar => {
  // Automerge returns integers beyond the safe range as a bigint.
  if (type === 'counter') return Number(value)
  return type === 'timestamp' ? new Date(value as Date) : (value as Scalar)
}

/** All live values of each key of a map, by their operations. */
const expectMap = (registers: Registers, backend: Backend, object: string, path: string): void => {
  expect(backend.keys(object).sort(), path).toEqual([...registers.keys()].sort())
  for (const [key, register] of registers) {
    const at = `${path}/${key}`
    const theirs = new Map(backend.getAll(object, key).map((shown) => [String(shown.at(-1)), shown]))
    expect([...theirs.keys()].sort(), at).toEqual(register.map(nameOf).sort())
    for (const live of register) {
      const shown = theirs.get(nameOf(live))!
      if (isMap(live)) {
        expect(shown[0], at).toBe('map')
        expectMap(live.value.registers, backend, nameOf(live), at)
      } else expect(scalarOf(shown), at).toEqual(liveValue(live))
    }
  }
}

const nameOf = ({ counter, actor }: LiveOp): string => `${counter}@${actor}`

const expectAgreement = (fold: FoldedDocument, doc: Doc): void => {
  expect(A.getHeads(doc).sort()).toEqual(fold.heads.map((head) => head.hash))
  // Not the values of the handle: it follows Automerge's patches, and in 3.5 those omit the increments of a counter
  // that a deletion uncovers. Automerge's own state, shown after loading it again, is right.
  expectMap(fold.registers, A.getBackend(doc) as unknown as Backend, '_root', '')
}

const withDoc = (changes: readonly Uint8Array[], check: (doc: Doc) => void): void => {
  const doc = automergeOf(changes)
  check(doc)
  A.free(doc)
}

const bytesOf = (history: ReadonlyMap<ChangeHash, ChangeDelta>): Uint8Array[] =>
  [...history.values()].map((delta) => delta.bytes)

/** The changes of `log` in another valid order: `picks` chooses each time among those that may be next. */
const reordered = (log: ReadonlyMap<ChangeHash, ChangeDelta>, picks: readonly number[]): ChangeDelta[] => {
  const waiting = [...log.values()].map((delta) => ({ delta, change: decodeChange(delta.bytes, CHANGE_LIMITS).change }))
  const seqs = new Map<string, number>()
  const maxOps = new Map<string, number>()
  const order: ChangeDelta[] = []
  while (waiting.length > 0) {
    const held = (actor: string, seq: number) => (seqs.get(actor) ?? 0) >= seq
    const ready = waiting.filter(
      ({ delta, change }) =>
        held(change.actor, change.seq - 1) &&
        delta.context.every((dep) => held(dep.actor, dep.seq)) &&
        // The creation of a counter must follow that of its map.
        change.ops.every(
          ({ obj }) => !obj || obj.actor === change.actor || (maxOps.get(obj.actor) ?? 0) >= obj.counter,
        ),
    )
    expect(ready).not.toHaveLength(0)
    const next = ready[(picks[order.length % picks.length] ?? 0) % ready.length]!
    waiting.splice(waiting.indexOf(next), 1)
    seqs.set(next.change.actor, next.change.seq)
    maxOps.set(next.change.actor, next.change.startOp + next.change.ops.length - 1)
    order.push(next.delta)
  }
  return order
}

describe('compatibility with Automerge', () => {
  test("[DOC-1] each writer's document has the same values, conflicts and heads as Automerge's", async () => {
    await fc.assert(
      fc.property(worlds(30), ({ authors }) => {
        for (const { fold, history } of authors)
          withDoc(bytesOf(history), (doc) => {
            expectAgreement(fold, doc)
          })
      }),
      { numRuns: runs(500) },
    )
  })

  test('[DOC-1] a document is the same for every order of changes that the protocol allows', async () => {
    await fc.assert(
      fc.property(worlds(30), fc.array(fc.nat(99), { minLength: 1, maxLength: 20 }), ({ log }, picks) => {
        const order = reordered(log, picks)
        withDoc(bytesOf(log), (doc) => {
          // One by one, as deltas arrive; the log was applied in one call. Not with the handle, which cannot add to a
          // counter that it shows as a bigint.
          const other = A.init<Record<string, unknown>>()
          for (const { bytes } of order) A.getBackend(other).applyChanges([bytes])
          expect(A.getHeads(other).sort()).toEqual(A.getHeads(doc).sort())
          expectAgreement(order.reduce(receive, EMPTY_FOLD), other)
          A.free(other)
        })
      }),
      { numRuns: runs(250) },
    )
  })

  test('[DOC-1] a document keeps its heads when Automerge saves and reloads it', async () => {
    await fc.assert(
      fc.property(worlds(30), ({ log }) => {
        withDoc(bytesOf(log), (doc) => {
          const loaded = A.load<Record<string, unknown>>(A.save(doc))
          expect(A.getHeads(loaded).sort()).toEqual(A.getHeads(doc).sort())
          expect(A.toJS(loaded)).toEqual(A.toJS(doc))
          A.free(loaded)
        })
      }),
      { numRuns: runs(250) },
    )
  })

  // The second creation of a counter must depend on the first. Otherwise, Automerge cannot load the saved document
  // ("missing ops"), and panics if the second one arrives first.
  test('[DOC-1] Automerge can reload a document in which a counter was created, deleted and created again', () => {
    const cycle = [
      { kind: 'increment', by: 0, path: ['n'], amount: 2 },
      { kind: 'assign', by: 0, late: false, whole: false, path: ['m'], value: 'x' },
      { kind: 'remove', by: 0, late: false, pick: 1 },
    ] as const
    const meet = { kind: 'join', by: 1, from: 0 } as const
    const { authors, log } = play(
      ['0a', '0b', '0c'].map((byte) => byte.repeat(16)),
      [...cycle, ...cycle, meet, { ...cycle[0], by: 1 }, cycle[0], meet],
    )
    // Both authors created the counter a third time, with the same change.
    expect(dataOf(authors[1]!.fold)).toEqual({ m: 'x', n: 4 })
    withDoc(bytesOf(log), (doc) => {
      expectAgreement(authors[1]!.fold, doc)
      const loaded = A.load<Record<string, unknown>>(A.save(doc))
      expectAgreement(authors[1]!.fold, loaded)
      A.free(loaded)
    })
  })
})
