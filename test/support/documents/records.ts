/** Random records of one session: related documents with all combinations of leases, limits and ends. */
import type {
  ActorId,
  Cutoff,
  End,
  FoldedDocument,
  IdleDeadline,
  LifetimeLimit,
  LiveRecord,
  Registers,
  SessionRecord,
  Timestamp,
} from '@sojourn/core/internal'
import { END_REASONS, encodeDetails, isMap, newIdleDeadline } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import type { SparedSession } from '../../../packages/core/src/crdt/record/cutoff.js'
import { withCutoff } from '../../../packages/core/src/crdt/record/cutoff.js'
import type { Identity } from '../../../packages/core/src/crdt/record/identity.js'
import { mapWorlds } from './map-worlds.js'
import { type World, worlds } from './worlds.js'

export interface Life {
  /** The time of creation and last use. */
  readonly now?: number
  readonly idleMs?: number
  readonly lifeMs?: number
}

/** The record of a new session with this document. */
export const newRecordOf = (
  document: FoldedDocument,
  actor: ActorId,
  { now = 1_000, idleMs = 60_000, lifeMs = 89_000 }: Life = {},
): LiveRecord => ({
  kind: 'live',
  document,
  idle: newIdleDeadline(idleMs, now, actor),
  limit: { createdAt: now, deadline: now + lifeMs, retainUntil: now + lifeMs },
})

const timestamps: fc.Arbitrary<Timestamp> = fc.record({
  time: fc.nat(6),
  count: fc.nat(2),
  actor: fc.nat(2).map((index) => (index * 0x55).toString(16).padStart(2, '0').repeat(16)),
})

/** A value derived from the timestamp, because equal timestamps must come with equal contents. */
const drawnFrom = ({ time, count, actor }: Timestamp): number => (time * 31 + count * 7 + actor.charCodeAt(0)) % 97

export const leases: fc.Arbitrary<IdleDeadline> = fc.tuple(timestamps, fc.nat(300)).map(([timestamp, beyond]) => {
  const deadline = timestamp.time + 1_000 + drawnFrom(timestamp) * 10
  return { timestamp, idleTimeoutMs: 1_000 + drawnFrom(timestamp), deadline, retainUntil: deadline + beyond }
})

export const limits: fc.Arbitrary<LifetimeLimit> = fc
  .record({ createdAt: fc.nat(50), lifetime: fc.integer({ min: 1, max: 5_000 }), more: fc.nat(100) })
  .map(({ createdAt, lifetime, more }) => ({
    createdAt,
    deadline: createdAt + lifetime,
    retainUntil: createdAt + lifetime + more,
  }))

export const ends: fc.Arbitrary<End> = fc.tuple(timestamps, fc.nat(9_000)).map(([timestamp, retainUntil]) => ({
  reason: END_REASONS[drawnFrom(timestamp) % END_REASONS.length]!,
  timestamp,
  retainUntil,
}))

/** The hash of a secret, the time when it was added, and the time until which it is valid (0: not superseded). */
export type CredentialEntry = readonly [secret: string, added: number, until: number]

/** The format of formats.md: sixteen bytes and two doubles each, sorted by time and hash. */
export const credentialBytes = (entries: readonly CredentialEntry[]): Uint8Array => {
  const sorted = entries.toSorted(([a, x], [b, y]) => x - y || (a < b ? -1 : 1))
  return new Uint8Array(
    Buffer.concat(
      sorted.map(([secret, added, until]) => {
        const times = Buffer.alloc(16)
        times.writeDoubleLE(added)
        times.writeDoubleLE(until, 8)
        return Buffer.concat([Buffer.from(secret, 'hex'), times])
      }),
    ),
  )
}

export const credentials: fc.Arbitrary<Uint8Array> = fc
  .uniqueArray(fc.tuple(fc.nat(5), fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 9 }))), {
    selector: ([n]) => n,
    minLength: 1,
  })
  .map((list) => credentialBytes(list.map(([n, until]) => [`1${n}`.repeat(16), n % 3, until])))

const subjectOf = (n: number): string => `e${n % 2}`.repeat(16)

export const identities: fc.Arbitrary<Identity | undefined> = fc
  .tuple(fc.option(timestamps, { nil: undefined }), fc.option(credentials, { nil: undefined }))
  .map(([timestamp, secrets]) => {
    if (timestamp === undefined) return secrets && { authentication: undefined, credentials: secrets }
    const n = drawnFrom(timestamp)
    const encryptedSubject = n % 5 === 0 ? undefined : Uint8Array.of(n, 1)
    const details = encodeDetails({
      encryptedSubject,
      device: n % 3 === 0 ? undefined : `device ${n}`,
      time: n,
      acr: undefined,
      amr: n % 2 === 0 ? [] : ['pwd'],
      region: 'eu',
    })
    const subject = encryptedSubject && subjectOf(n)
    return { authentication: { timestamp, subject, details }, credentials: secrets }
  })

/** Sessions as known to their regions. @param keys in order */
export const exceptions = (keys: readonly string[], since: fc.Arbitrary<Timestamp>): fc.Arbitrary<SparedSession[]> =>
  fc
    .subarray([...keys])
    .chain((some) =>
      fc.tuple(...some.map((key) => fc.record({ key: fc.constant(key), since: fc.option(since, { nil: undefined }) }))),
    )

const entry = fc
  .tuple(
    timestamps,
    exceptions(
      ['a', 'b', 'c'].map((digit) => digit.repeat(32)),
      timestamps,
    ),
  )
  .map(([timestamp, except]) => ({
    timestamp,
    reason: END_REASONS[drawnFrom(timestamp) % END_REASONS.length]!,
    except,
    retainUntil: timestamp.time + 3 + (drawnFrom(timestamp) % 3),
  }))

/** Cutoffs of one subject that do not cover each other, like those made one after the other. */
export const cutoffs: fc.Arbitrary<Cutoff> = fc
  .array(entry, { minLength: 1, maxLength: 5 })
  .map(
    (entries) => entries.reduce<Cutoff | undefined>((made, each) => withCutoff(made, subjectOf(1), each), undefined)!,
  )

export interface Records {
  readonly list: readonly SessionRecord[]
  readonly world: World
}

/** Mostly live records, with the documents of a world's history. */
export const records: fc.Arbitrary<Records> = fc
  .tuple(
    fc.oneof(worlds(20), mapWorlds(5)),
    fc.array(fc.tuple(leases, limits, fc.option(ends, { freq: 8, nil: undefined }), identities), {
      minLength: 1,
      maxLength: 8,
    }),
    fc.integer({ min: 0, max: 9 }),
  )
  .map(([world, lives, mostlyLive]) => ({
    world,
    list: world.states.map(({ fold }, index): SessionRecord => {
      const [idle, limit, end, identity] = lives[index % lives.length]!
      return end === undefined || mostlyLive > 2
        ? { kind: 'live', document: fold, idle, limit, ...(identity && { identity }) }
        : { kind: 'ended', end }
    }),
  }))

/** Decodes every map, because `toEqual` does not see the getter behind which an encoded map keeps its registers. */
const decoded = (registers: Registers): unknown =>
  new Map(
    [...registers].map(([key, register]) => [
      key,
      register.map((op) =>
        isMap(op) ? { ...op, value: { ...op.value, registers: decoded(op.value.registers) } } : op,
      ),
    ]),
  )

/** Returns a document in a form that `toEqual` compares in full. */
export const comparable = (
  fold: FoldedDocument,
): Omit<FoldedDocument, 'registers'> & { registers: ReturnType<typeof decoded> } => ({
  ...fold,
  registers: decoded(fold.registers),
})
