/**
 * Supports OpenID Connect back-channel logouts, which name the identity provider's session (`sid`). A session's record
 * stores the hashed `sid` of its login, and a separate record maps each `sid` to its subject (user). That record has
 * the form of a tombstone, so that it is replicated and purged like one.
 *
 * Both are optional parts of a record, which earlier versions keep unread and merge by taking the larger bytes.
 */

import { KEY_BYTES } from '../api/session-id.js'
import { withParts } from '../record/compact-record.js'
import type { EndedRecord, LiveRecord, SessionRecord, UnknownParts } from '../record/record.js'
import type { Stamp } from '../record/stamp.js'
import type { Identity, SubjectHash } from './identity.js'

/**
 * An option of `endSubject` with `sid`, used between the processes of a region. If no session has this `sid`, the call
 * fails with SESSION_NOT_FOUND instead of ending all sessions of the subject.
 */
export const IF_KNOWN: unique symbol = Symbol('sojourn.if-known')

export const requiresKnownSid = (options: object): boolean =>
  (options as { readonly [IF_KNOWN]?: boolean })[IF_KNOWN] === true

/** The `sid` of a provider, hashed like a subject, but under its own key. */
export type ProviderSession = SubjectHash

/** The tag of the part in a session's record: the login's stamp, which decides merges, and then the hashed `sid`. */
const LOGIN_TAG = 8
/** The tag of the part in a `sid`'s tombstone: the subject, by which the index finds the sessions. */
const SUBJECT_TAG = 9

// Offsets in the login's part. The stamp comes first and is big endian, so the later login has the larger bytes.
const COUNT_AT = 8
const ACTOR_AT = COUNT_AT + 4
const SESSION_AT = ACTOR_AT + KEY_BYTES

const loginPart = ({ time, count, actor }: Stamp, session: ProviderSession): Uint8Array => {
  const bytes = Buffer.from(new ArrayBuffer(SESSION_AT + KEY_BYTES))
  bytes.writeBigUInt64BE(BigInt(time))
  bytes.writeUInt32BE(count, COUNT_AT)
  bytes.write(actor, ACTOR_AT, 'hex')
  bytes.write(session, SESSION_AT, 'hex')
  return new Uint8Array(bytes.buffer)
}

const withPart = (others: UnknownParts | undefined, tag: number, bytes: Uint8Array): UnknownParts =>
  new Map([...(others ?? []), [tag, bytes] as const].sort(([a], [b]) => a - b))

export const withProviderSession = (record: LiveRecord, session: ProviderSession | undefined): LiveRecord => {
  const { idle, limit, identity, others } = record
  const { authentication } = identity ?? {}
  if (session === undefined || authentication === undefined) return record
  return withParts(record, {
    idle,
    limit,
    identity,
    others: withPart(others, LOGIN_TAG, loginPart(authentication.stamp, session)),
  })
}

/** Returns the provider's session of the last login, ignoring a part that an earlier login left. */
export const providerSessionOf = ({
  identity,
  others,
}: {
  readonly identity?: Identity
  readonly others?: UnknownParts
}): ProviderSession | undefined => {
  const part = others?.get(LOGIN_TAG)
  const { authentication } = identity ?? {}
  if (part?.length !== SESSION_AT + KEY_BYTES || authentication === undefined) return undefined
  const session = Buffer.from(part.buffer, part.byteOffset + SESSION_AT, KEY_BYTES).toString('hex')
  return Buffer.compare(loginPart(authentication.stamp, session), part) === 0 ? session : undefined
}

/** The subject of a provider's session, from the record under its key. */
export const providerSubjectOf = (record: SessionRecord): SubjectHash | undefined => {
  const part = record.kind === 'ended' ? record.others?.get(SUBJECT_TAG) : undefined
  return part?.length === KEY_BYTES ? Buffer.from(part).toString('hex') : undefined
}

/** The tombstone that stores the subject of a provider's session. Every region with the login creates the same one. */
export const providerSubjectRecord = (subject: SubjectHash, stamp: Stamp, horizon: number): EndedRecord => ({
  kind: 'ended',
  end: { reason: 'logout', stamp, horizon },
  others: withPart(undefined, SUBJECT_TAG, new Uint8Array(Buffer.from(subject, 'hex'))),
})
