/** Convergence of records when deltas are lost, repeated and reordered. */
import type {
  ActorId,
  ChangeDelta,
  Data,
  End,
  FoldedDocument,
  IdleDeadline,
  Op,
  SessionRecord,
} from '@sojourn/core/internal'
import {
  decodeChange,
  decodeRecord,
  diff,
  encodeRecord,
  incrementEdits,
  isSojournError,
  joinIdleDeadlines,
  joinRecords,
  mutate,
  nextTimestamp,
  recordVersion,
  renewIdleDeadline,
} from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { newRecordOf } from '#support/documents/records.js'
import {
  actorIds,
  CHANGE_LIMITS,
  createdFold,
  dataOf,
  fieldPath,
  leaf,
  MAX_DEPTH,
  pathsOf,
  pointerTo,
  withField,
  withoutField,
} from '#support/documents/worlds.js'
import { runs } from '#support/runs.js'
import { applyChange, changeFault, readinessOf } from '../../src/crdt/document/fold.js'

// The replicas send each write once over unreliable links, and then compare their records.

type Delta =
  | { readonly kind: 'change'; readonly change: ChangeDelta }
  | { readonly kind: 'lease'; readonly idle: IdleDeadline }
  | { readonly kind: 'end'; readonly end: End }

type Step =
  /** `whole`: replaces the existing object instead of changing it. */
  | {
      readonly kind: 'set'
      readonly at: number
      readonly whole: boolean
      readonly path: readonly string[]
      readonly value: Data[string]
    }
  | { readonly kind: 'remove'; readonly at: number; readonly pick: number }
  | { readonly kind: 'increment'; readonly at: number; readonly path: readonly string[]; readonly by: number }
  | { readonly kind: 'touch' | 'end'; readonly at: number }
  /** Any delta ever sent: some are lost, others are repeated. */
  | { readonly kind: 'deliver'; readonly at: number; readonly pick: number; readonly asks: boolean }
  /** One replica receives the record of another. */
  | { readonly kind: 'repair'; readonly at: number; readonly from: number }

const at = fc.nat(2)
// Few paths, so that counters are sometimes deleted and created again.
const counterPath = fc.constantFrom(['n'], ['a', 'n'])
// Mostly fields of one object, so that writes conflict.
const setPath = fc.oneof(fieldPath, fc.constantFrom(['a'], ['a', 'b'], ['a', 'n'], ['a', 'b', 'b']))
const value: fc.Arbitrary<Data[string]> = fc.oneof(
  { weight: 2, arbitrary: leaf },
  { weight: 1, arbitrary: fc.constantFrom<Data[]>({}, { n: 1 }, { b: { b: 'x' } }, { b: 2, n: 3 }) },
)
const pick = fc.nat(9_999)
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant('set' as const), at, whole: fc.boolean(), path: setPath, value }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('remove' as const), at, pick }) },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('increment' as const), at, path: counterPath, by: fc.nat(9) }),
  },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant('touch' as const), at }) },
  { weight: 12, arbitrary: fc.record({ kind: fc.constant('deliver' as const), at, pick, asks: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant('repair' as const), at, from: at }) },
)
const lives = fc.array(step, { maxLength: 50, size: 'max' })
const maybeEnded = fc
  .tuple(lives, fc.array(fc.tuple(fc.nat(50), at), { maxLength: 2 }))
  .map(([steps, ends]) =>
    ends.reduce<Step[]>((all, [where, who]) => all.toSpliced(where, 0, { kind: 'end', at: who }), steps),
  )

const travel = (record: SessionRecord): SessionRecord => decodeRecord(encodeRecord(record))

class Replica {
  readonly actor: ActorId
  record: SessionRecord | undefined

  constructor(actor: ActorId) {
    this.actor = actor
  }

  join(theirs: SessionRecord | undefined): void {
    if (theirs) this.record = this.record === undefined ? travel(theirs) : joinRecords(this.record, travel(theirs))
  }

  /** Applies a delta. Returns false if the record of its sender is needed instead. */
  receive(delta: Delta): boolean {
    if (delta.kind === 'end') this.join({ kind: 'ended', end: delta.end })
    const { record } = this
    if (record === undefined) return false
    if (record.kind === 'ended' || delta.kind === 'end') return true
    if (delta.kind === 'lease') {
      this.record = { ...record, idle: joinIdleDeadlines(record.idle, delta.idle) }
      return true
    }
    const { change, hash } = decodeChange(delta.change.bytes, CHANGE_LIMITS)
    const state = readinessOf(record.document, change, delta.change.context)
    if (state === 'ready') {
      expect(changeFault(record.document, change)).toBeUndefined()
      this.record = { ...record, document: applyChange(record.document, change, hash) }
    }
    return state !== 'missing'
  }
}

const edited = (fold: FoldedDocument, actor: ActorId, step: Step) => {
  const base = dataOf(fold)
  const whole = step.kind === 'set' && step.whole ? pointerTo(step.path) : undefined
  const isAssigned = (_next: object, _base: object, path: string) => path === whole
  const to = (next: Data) => mutate(fold, actor, diff(base, next, { maxDepth: MAX_DEPTH, isAssigned }))
  if (step.kind === 'set') return to(withField(base, step.path, step.value))
  const paths = pathsOf(base)
  if (step.kind === 'remove')
    return paths.length === 0 ? undefined : to(withoutField(base, paths[step.pick % paths.length]!))
  if (step.kind !== 'increment') return undefined
  try {
    return mutate(fold, actor, incrementEdits(base, pointerTo(step.path), step.by))
  } catch (error) {
    if (!isSojournError(error, 'INVALID_DATA')) throw error
    return undefined
  }
}

/** Writes at one replica, and returns the deltas to send. */
const write = (replica: Replica, step: Step, now: number): Delta[] => {
  const { record, actor } = replica
  if (record?.kind !== 'live') return []
  if (step.kind === 'touch') {
    const idle = renewIdleDeadline(record.idle, now, actor)
    replica.record = { ...record, idle }
    return [{ kind: 'lease', idle }]
  }
  if (step.kind === 'end') {
    const end: End = {
      reason: 'logout',
      timestamp: nextTimestamp(undefined, now, actor),
      retainUntil: record.limit.retainUntil,
    }
    replica.join({ kind: 'ended', end })
    return [{ kind: 'end', end }]
  }
  const mutation = edited(record.document, actor, step)
  if (!mutation) return []
  replica.record = { ...record, document: mutation.fold }
  return mutation.changes.map((change) => ({ kind: 'change', change }))
}

const run = (actors: readonly ActorId[], steps: readonly Step[]) => {
  const replicas = actors.map((actor) => new Replica(actor))
  const life = { now: 0, idleMs: 100, lifeMs: 10_000 }
  const origin: SessionRecord = newRecordOf(createdFold({ a: { b: 1 } }, actors[0]!), actors[0]!, life)
  replicas[0]!.record = origin
  const log: { readonly delta: Delta; readonly from: Replica }[] = []
  steps.forEach((step, index) => {
    const replica = replicas[step.at]!
    if (step.kind === 'deliver') {
      const sent = log[step.pick % log.length]
      if (sent && !replica.receive(sent.delta) && step.asks) replica.join(sent.from.record)
    } else if (step.kind === 'repair') replica.join(replicas[step.from]!.record)
    else log.push(...write(replica, step, index * 10).map((delta) => ({ delta, from: replica })))
  })
  return { replicas, log, origin }
}

const expectConverged = (replicas: readonly Replica[]): SessionRecord => {
  const [first] = replicas.map(({ record }) => record!)
  for (const { record } of replicas) {
    expect(record).toEqual(first)
    expect(recordVersion(record!)).toBe(recordVersion(first!))
  }
  return first!
}

/** The record of an observer that has seen every write as it was made. */
const witnessed = ({ origin, log }: ReturnType<typeof run>): SessionRecord => {
  const witness = new Replica('ee'.repeat(16))
  witness.record = origin
  for (const { delta } of log) expect(witness.receive(delta)).toBe(true)
  return witness.record
}

describe('readiness of received changes', () => {
  const [a, b, c] = ['0a', '0b', '0c'].map((byte) => byte.repeat(16)) as [ActorId, ActorId, ActorId]
  const fold: FoldedDocument = {
    heads: [],
    registers: new Map(),
    seen: new Map([
      [a, { seq: 2, maxOp: 9 }],
      [b, { seq: 1, maxOp: 1 }],
    ]),
  }
  test.each([
    [a, 1, [], 'known'],
    [a, 2, [{ actor: c, seq: 7 }], 'known'],
    [a, 3, [], 'ready'],
    [a, 4, [], 'missing'],
    [a, 3, [{ actor: b, seq: 1 }], 'ready'],
    [a, 3, [{ actor: b, seq: 2 }], 'missing'],
    [
      a,
      3,
      [
        { actor: a, seq: 2 },
        { actor: c, seq: 1 },
      ],
      'missing',
    ],
    [c, 1, [], 'ready'],
    [
      c,
      1,
      [
        { actor: a, seq: 2 },
        { actor: b, seq: 1 },
      ],
      'ready',
    ],
    [c, 2, [], 'missing'],
  ] as const)(
    '[CONV-2] a received change is ready only if it is new and leaves no gap: actor %s, number %d, context %j is %s',
    (actor, seq, context, state) => {
      expect(readinessOf(fold, { actor, seq, ops: [] }, context)).toBe(state)
    },
  )

  test('[CONV-2] a change waits for the earlier changes of its author, and for every map that it edits', async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 2, max: 3 }),
        fc.array(fc.integer({ min: 8, max: 10 }), { maxLength: 3 }),
        (seq, maps) => {
          const ops = maps.map(
            (counter): Op => ({ action: 'set', obj: { actor: a, counter }, key: 'k', value: 1, pred: [] }),
          )
          expect(readinessOf(fold, { actor: b, seq, ops }, [])).toBe(
            seq === 2 && !maps.includes(10) ? 'ready' : 'missing',
          )
        },
      ),
      { numRuns: runs(200) },
    )
  })

  // The creation of a counter depends on its map, not on a change.
  test.each([
    ['a map that the same change creates', { actor: c, counter: 1 }, 'ready'],
    ['a map that was seen', { actor: a, counter: 9 }, 'ready'],
    ['a map that was not seen', { actor: a, counter: 10 }, 'missing'],
    ['a map of an unknown actor', { actor: 'ee'.repeat(16), counter: 1 }, 'missing'],
  ] as const)(
    '[CONV-2] a received change is ready only if the maps that it edits are known: an operation in %s is %s',
    (_, obj, state) => {
      const inRoot: Op = { action: 'set', obj: undefined, key: 'k', value: 1, pred: [] }
      expect(readinessOf(fold, { actor: c, seq: 1, ops: [inRoot, { ...inRoot, obj }] }, [])).toBe(state)
      // A known change stays known, whatever it refers to.
      expect(readinessOf(fold, { actor: b, seq: 1, ops: [{ ...inRoot, obj }] }, [])).toBe('known')
    },
  )
})

describe('convergence', () => {
  test('[CONV-2] replicas converge when deltas are lost, repeated or reordered, and whole records are exchanged afterwards', async () => {
    await fc.assert(
      fc.property(actorIds, maybeEnded, fc.shuffledSubarray([0, 1, 2], { minLength: 3 }), (actors, steps, order) => {
        const outcome = run(actors, steps)
        const ring = order.map((index) => outcome.replicas[index]!)
        // The first pass around the ring collects all writes in its last replica; the second pass distributes them.
        for (const index of [0, 1, 2, 3, 4]) ring[(index + 1) % 3]!.join(ring[index % 3]!.record)
        expect(expectConverged(ring)).toEqual(witnessed(outcome))
      }),
      { numRuns: runs(1_000) },
    )
  })

  test('[CONV-2] replicas converge when deltas arrive in any order and are retried until they apply', async () => {
    await fc.assert(
      fc.property(actorIds, maybeEnded, fc.array(pick, { minLength: 1, maxLength: 30 }), (actors, steps, picks) => {
        const outcome = run(actors, steps)
        for (const replica of outcome.replicas) {
          replica.join(outcome.origin)
          const waiting = outcome.log.map(({ delta }) => delta)
          for (let turn = 0; waiting.length > 0; turn++) {
            const start = picks[turn % picks.length]! % waiting.length
            const round = [...waiting.slice(start), ...waiting.slice(0, start)]
            const taken = round.find((delta) => replica.receive(delta))
            expect(taken, 'no delta that is left can be taken').toBeDefined()
            waiting.splice(waiting.indexOf(taken!), 1)
          }
        }
        expect(expectConverged(outcome.replicas)).toEqual(witnessed(outcome))
      }),
      { numRuns: runs(600) },
    )
  })
})
