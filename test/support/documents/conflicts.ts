/**
 * The results of all pairs of operations on one session in two regions at the same time. The table in
 * docs/guide/conflicts.md is generated from it.
 */
import type { Replica } from '@sojourn/replica'
import { expect } from 'vitest'

export const OPS = [
  'create',
  'set a field',
  'set the same field',
  'delete a field',
  'replace an object',
  'delete the object',
  'increment',
  'touch',
  'end',
  'end the subject',
  'rotate',
  'elevate',
  'idle expiry',
  'absolute expiry',
] as const
export type Op = (typeof OPS)[number]
type Side = 'eu' | 'us'

/** Unordered pairs, including equal operations, so that the compiler finds missing outcomes. */
type PairsOf<T extends readonly string[]> = T extends readonly [infer H extends string, ...infer R extends string[]]
  ? `${H} × ${T[number]}` | PairsOf<R>
  : never
type Pair = PairsOf<typeof OPS>

export interface Outcome {
  /** A few words for the page. */
  readonly cell: string
  /**
   * The state under the id afterwards, in every region: a session with this data, or the rest of one. `superseded`: the
   * session has a newer id.
   */
  readonly after: object | Left
  /** The result of the call in us, if it differs from that on a live session. */
  readonly us?: 'SESSION_NOT_FOUND' | 'undefined' | 'false'
  /** The states under the ids that rotations and logins created, in every region. */
  readonly heirs?: readonly (object | Left)[]
  /** One of the two new ids opens the session, the same one in every region, with this data. */
  readonly oneHeir?: object
  /** eu acts a second before us, because the order matters. */
  readonly isOrdered?: true
}

type Left = 'ended' | 'expired' | 'superseded'

export const MINUTE = 60_000
/** The time at which the two regions act. The session is created at 0. */
export const ACT_AT = 20 * MINUTE
export const IDLE_TIMEOUT = 30 * MINUTE
export const LOOK_AT = 31.5 * MINUTE
/** The lifetime in rows with an absolute expiry. The others have 12 hours. */
export const SHORT_LIFETIME = 33 * MINUTE
export const END_AT = 36 * MINUTE

export const SUBJECT = 'ada'
export const SEED = { user: 'ada', views: 1, profile: { name: 'Ada', city: 'London' } }
const seedWith = (changes: { views?: number; profile?: object }) => ({ ...SEED, ...changes })
const profile = (profile: object) => seedWith({ profile })
const oneOf = (...values: (string | object)[]): unknown => expect.toBeOneOf(values)

export interface Stage {
  readonly id: string
  readonly limits: { readonly idleTimeout: number; readonly maxLifetime: number }
  /** The subject of a created session. Undefined for none, because a login starts its own limit. */
  readonly subject?: string
}

/** Performs an operation in a region. Expiries only need time to pass. */
export const ACT: { readonly [K in Op]: (replica: Replica, side: Side, stage: Stage) => Promise<unknown> } = {
  create: (replica, side, { id, limits, subject }) =>
    replica.create({ [side]: 'created', name: side }, { id, subject, idleTimeout: limits.idleTimeout }),
  'set a field': (replica, side, { id }) => replica.update(id, { profile: { [side]: 'set' } }),
  'set the same field': (replica, side, { id }) => replica.update(id, { profile: { name: side } }),
  'delete a field': (replica, _, { id }) =>
    replica.update(id, (draft) => {
      delete draft.profile.name
    }),
  'replace an object': (replica, side, { id }) =>
    replica.update(id, (draft) => {
      draft.profile = { name: `new in ${side}`, [`${side}Role`]: 'admin' }
    }),
  'delete the object': (replica, _, { id }) =>
    replica.update(id, (draft) => {
      delete draft.profile
    }),
  increment: (replica, side, { id }) => replica.increment(id, '/views', side === 'eu' ? 1 : 10),
  touch: (replica, _, { id }) => replica.touch(id),
  end: (replica, _, { id }) => replica.end(id),
  'end the subject': (replica) => replica.endSubject(SUBJECT),
  rotate: (replica, _, { id }) => replica.rotate(id),
  elevate: (replica, side, { id, limits }) =>
    replica.elevate(id, { subject: SUBJECT, device: side, maxLifetime: limits.maxLifetime }),
  'idle expiry': async () => {},
  // Keeps the session in use, so that only the absolute limit ends it.
  'absolute expiry': (replica, _, { id }) => replica.touch(id),
}

/** An operation together with an end of the session, or of all sessions of its subject. */
const ENDED: Outcome = { cell: 'ended', after: 'ended' }
/** An operation together with a new id for the session. */
const underNewId = (data: object, cell = 'new id, edit kept'): Outcome => ({ cell, after: 'superseded', heirs: [data] })
const { profile: _, ...WITHOUT } = SEED
const CREATED = { eu: 'created', name: 'eu' }
/** A change in us to a session that eu has just created: updates never create sessions. */
const UNSEEN: Outcome = { cell: 'not found; created', after: CREATED, us: 'SESSION_NOT_FOUND' }

export const MATRIX: { readonly [K in Pair]: Outcome } = {
  'create × create': { cell: 'one session', after: { eu: 'created', us: 'created', name: oneOf('eu', 'us') } },
  'create × set a field': UNSEEN,
  'create × set the same field': UNSEEN,
  'create × delete a field': UNSEEN,
  'create × replace an object': UNSEEN,
  'create × delete the object': UNSEEN,
  'create × increment': UNSEEN,
  'create × touch': { cell: 'not found; created', after: CREATED, us: 'undefined' },
  'create × end': { cell: 'ended', after: 'ended', us: 'false' },
  'create × end the subject': { cell: 'ended', after: 'ended', isOrdered: true },
  'create × rotate': UNSEEN,
  'create × elevate': UNSEEN,
  'create × idle expiry': { cell: 'alive', after: { eu: 'created', us: 'created', name: oneOf('eu', 'us') } },
  'create × absolute expiry': { cell: 'gone', after: 'expired' },

  'set a field × set a field': {
    cell: 'both stay',
    after: profile({ name: 'Ada', city: 'London', eu: 'set', us: 'set' }),
  },
  'set a field × set the same field': { cell: 'both stay', after: profile({ name: 'us', city: 'London', eu: 'set' }) },
  'set a field × delete a field': { cell: 'both stay', after: profile({ city: 'London', eu: 'set' }) },
  'set a field × replace an object': { cell: 'the new object', after: profile({ name: 'new in us', usRole: 'admin' }) },
  'set a field × delete the object': { cell: 'deleted', after: WITHOUT },
  'set a field × increment': {
    cell: 'both stay',
    after: seedWith({ views: 11, profile: { ...SEED.profile, eu: 'set' } }),
  },
  'set a field × touch': { cell: 'both stay', after: profile({ ...SEED.profile, eu: 'set' }) },
  'set a field × end': ENDED,
  'set a field × end the subject': ENDED,
  'set a field × rotate': underNewId(profile({ ...SEED.profile, eu: 'set' })),
  'set a field × elevate': underNewId(profile({ ...SEED.profile, eu: 'set' })),
  'set a field × idle expiry': { cell: 'alive', after: profile({ ...SEED.profile, eu: 'set' }) },
  'set a field × absolute expiry': { cell: 'gone', after: 'expired' },

  'set the same field × set the same field': {
    cell: 'the later wins',
    after: profile({ name: 'us', city: 'London' }),
    isOrdered: true,
  },
  'set the same field × delete a field': { cell: 'the value wins', after: profile({ name: 'eu', city: 'London' }) },
  'set the same field × replace an object': {
    cell: 'the new object',
    after: profile({ name: 'new in us', usRole: 'admin' }),
  },
  'set the same field × delete the object': { cell: 'deleted', after: WITHOUT },
  'set the same field × increment': {
    cell: 'both stay',
    after: seedWith({ views: 11, profile: { name: 'eu', city: 'London' } }),
  },
  'set the same field × touch': { cell: 'both stay', after: profile({ name: 'eu', city: 'London' }) },
  'set the same field × end': ENDED,
  'set the same field × end the subject': ENDED,
  'set the same field × rotate': underNewId(profile({ name: 'eu', city: 'London' })),
  'set the same field × elevate': underNewId(profile({ name: 'eu', city: 'London' })),
  'set the same field × idle expiry': { cell: 'alive', after: profile({ name: 'eu', city: 'London' }) },
  'set the same field × absolute expiry': { cell: 'gone', after: 'expired' },

  'delete a field × delete a field': { cell: 'deleted', after: profile({ city: 'London' }) },
  'delete a field × replace an object': {
    cell: 'the new object',
    after: profile({ name: 'new in us', usRole: 'admin' }),
  },
  'delete a field × delete the object': { cell: 'deleted', after: WITHOUT },
  'delete a field × increment': { cell: 'both stay', after: seedWith({ views: 11, profile: { city: 'London' } }) },
  'delete a field × touch': { cell: 'both stay', after: profile({ city: 'London' }) },
  'delete a field × end': ENDED,
  'delete a field × end the subject': ENDED,
  'delete a field × rotate': underNewId(profile({ city: 'London' })),
  'delete a field × elevate': underNewId(profile({ city: 'London' })),
  'delete a field × idle expiry': { cell: 'alive', after: profile({ city: 'London' }) },
  'delete a field × absolute expiry': { cell: 'gone', after: 'expired' },

  'replace an object × replace an object': {
    cell: 'the later wins, whole',
    after: profile({ name: 'new in us', usRole: 'admin' }),
    isOrdered: true,
  },
  'replace an object × delete the object': {
    cell: 'the new object',
    after: profile({ name: 'new in eu', euRole: 'admin' }),
  },
  'replace an object × increment': {
    cell: 'both stay',
    after: seedWith({ views: 11, profile: { name: 'new in eu', euRole: 'admin' } }),
  },
  'replace an object × touch': { cell: 'both stay', after: profile({ name: 'new in eu', euRole: 'admin' }) },
  'replace an object × end': ENDED,
  'replace an object × end the subject': ENDED,
  'replace an object × rotate': underNewId(profile({ name: 'new in eu', euRole: 'admin' })),
  'replace an object × elevate': underNewId(profile({ name: 'new in eu', euRole: 'admin' })),
  'replace an object × idle expiry': { cell: 'alive', after: profile({ name: 'new in eu', euRole: 'admin' }) },
  'replace an object × absolute expiry': { cell: 'gone', after: 'expired' },

  'delete the object × delete the object': { cell: 'deleted', after: WITHOUT },
  'delete the object × increment': { cell: 'both stay', after: { ...WITHOUT, views: 11 } },
  'delete the object × touch': { cell: 'both stay', after: WITHOUT },
  'delete the object × end': ENDED,
  'delete the object × end the subject': ENDED,
  'delete the object × rotate': underNewId(WITHOUT),
  'delete the object × elevate': underNewId(WITHOUT),
  'delete the object × idle expiry': { cell: 'alive', after: WITHOUT },
  'delete the object × absolute expiry': { cell: 'gone', after: 'expired' },

  'increment × increment': { cell: 'adds up', after: seedWith({ views: 12 }) },
  'increment × touch': { cell: 'both stay', after: seedWith({ views: 2 }) },
  'increment × end': ENDED,
  'increment × end the subject': ENDED,
  'increment × rotate': underNewId(seedWith({ views: 2 })),
  'increment × elevate': underNewId(seedWith({ views: 2 })),
  'increment × idle expiry': { cell: 'alive', after: seedWith({ views: 2 }) },
  'increment × absolute expiry': { cell: 'gone', after: 'expired' },

  'touch × touch': { cell: 'both stay', after: SEED },
  'touch × end': ENDED,
  'touch × end the subject': ENDED,
  'touch × rotate': underNewId(SEED, 'new id'),
  'touch × elevate': underNewId(SEED, 'new id'),
  'touch × idle expiry': { cell: 'alive', after: SEED },
  'touch × absolute expiry': { cell: 'gone', after: 'expired' },

  'end × end': ENDED,
  'end × end the subject': ENDED,
  'end × rotate': { cell: 'ended', after: 'ended', heirs: ['ended'] },
  'end × elevate': { cell: 'ended', after: 'ended', heirs: ['ended'] },
  'end × idle expiry': ENDED,
  'end × absolute expiry': ENDED,

  'end the subject × end the subject': ENDED,
  'end the subject × rotate': { cell: 'ended', after: 'ended', heirs: ['ended'] },
  'end the subject × elevate': { cell: 'ended', after: 'ended', heirs: ['ended'] },
  'end the subject × idle expiry': ENDED,
  'end the subject × absolute expiry': ENDED,

  'rotate × rotate': { cell: 'two new ids', after: 'superseded', heirs: [SEED, SEED] },
  'rotate × elevate': { cell: 'the login', after: 'superseded', heirs: ['superseded', SEED] },
  'rotate × idle expiry': underNewId(SEED, 'new id'),
  'rotate × absolute expiry': { cell: 'gone', after: 'expired', heirs: ['expired'] },

  'elevate × elevate': { cell: 'one of the logins', after: 'superseded', oneHeir: SEED },
  'elevate × idle expiry': underNewId(SEED, 'new id'),
  'elevate × absolute expiry': { cell: 'new id and limit', after: 'superseded', heirs: [SEED] },

  'idle expiry × idle expiry': { cell: 'gone', after: 'expired' },
  'idle expiry × absolute expiry': { cell: 'gone', after: 'expired' },

  'absolute expiry × absolute expiry': { cell: 'gone', after: 'expired' },
}

export const DOES: { readonly [K in Op]: string } = {
  create: 'creates the id',
  'set a field': 'sets a field',
  'set the same field': 'sets the same field',
  'delete a field': 'deletes a field',
  'replace an object': 'replaces an object',
  'delete the object': 'deletes the object',
  increment: 'increments',
  touch: 'touches',
  end: 'ends',
  'end the subject': 'ends all sessions of the subject',
  rotate: 'rotates',
  elevate: 'logs in',
  'idle expiry': 'lets it idle out',
  'absolute expiry': 'reaches its limit',
}

export const PAIRS: readonly (readonly [Op, Op])[] = OPS.flatMap((x, index) =>
  OPS.slice(index).map((y) => [x, y] as const),
)
export const outcomeOf = (x: Op, y: Op): Outcome => MATRIX[`${x} × ${y}` as Pair]
