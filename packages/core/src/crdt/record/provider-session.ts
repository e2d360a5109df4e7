/**
 * Supports OpenID Connect back-channel logouts, which name the identity provider's session (`sid`). A session's record
 * stores the `sid` of its login, hashed and encrypted, and a separate record maps each `sid` to its subject (user).
 * That record has the form of a tombstone, so that it is replicated and purged like one.
 *
 * All are optional parts of a record, which merge by taking the larger bytes.
 */

import type { Timestamp } from './clocks.js'
import { withParts } from './codec.js'
import type { ProviderLink, SubjectHash } from './identity.js'
import { type EndedRecord, type LiveRecord, type SessionRecord, withPart } from './record.js'
import { KEY_BYTES, sessionKey } from './session-id.js'

/** The `sid` of a provider, hashed like a subject, but under its own key. */
export type ProviderSession = SubjectHash

/** The `sid` of a provider's logout that names only the user. */
export const EVERY_SID = '\0every'

/** The scope of such a logout. No login has it as its `sid`, but it covers all that were granted earlier. */
export const everyProviderSession = (subject: SubjectHash): ProviderSession => sessionKey(EVERY_SID + subject)

/** The tags of the parts in a session's record: the login's timestamp, and then the hashed or the encrypted `sid`. */
const HASHED_SID_TAG = 8
const ENCRYPTED_SID_TAG = 11
/** The tag of the part in a `sid`'s tombstone: the subject, by which the index finds the sessions. */
const SUBJECT_TAG = 9

// Offsets in a login's part. The timestamp comes first and is big endian, so the later login has the larger bytes.
const COUNT_AT = 8
const ACTOR_AT = COUNT_AT + 4
const VALUE_AT = ACTOR_AT + KEY_BYTES

const loginPart = ({ time, count, actor }: Timestamp, value: Uint8Array): Uint8Array => {
  const bytes = Buffer.from(new ArrayBuffer(VALUE_AT + value.length))
  bytes.writeBigUInt64BE(BigInt(time))
  bytes.writeUInt32BE(count, COUNT_AT)
  bytes.write(actor, ACTOR_AT, 'hex')
  bytes.set(value, VALUE_AT)
  return new Uint8Array(bytes.buffer)
}

export const withProviderLink = (record: LiveRecord, link: ProviderLink | undefined): LiveRecord => {
  const { idle, limit, identity } = record
  const timestamp = identity?.authentication?.timestamp
  if (link === undefined || timestamp === undefined) return record
  let others = withPart(record.others, HASHED_SID_TAG, loginPart(timestamp, Buffer.from(link.session, 'hex')))
  if (link.encryptedSid) others = withPart(others, ENCRYPTED_SID_TAG, loginPart(timestamp, link.encryptedSid))
  return withParts(record, { idle, limit, identity, others })
}

type LoginParts = Pick<LiveRecord, 'identity' | 'others'>

/** Returns the value of a part, unless an earlier login has left it. */
const valueOfLogin = ({ identity, others }: LoginParts, tag: number): Uint8Array | undefined => {
  const part = others?.get(tag)
  const timestamp = identity?.authentication?.timestamp
  if (part === undefined || timestamp === undefined) return undefined
  const value = part.subarray(VALUE_AT)
  return Buffer.compare(loginPart(timestamp, value), part) === 0 ? value : undefined
}

const hashIn = (value: Uint8Array | undefined): SubjectHash | undefined =>
  value?.length === KEY_BYTES ? value.toHex() : undefined

/** Returns the provider's session of the last login. */
export const providerSessionOf = (record: LoginParts): ProviderSession | undefined =>
  hashIn(valueOfLogin(record, HASHED_SID_TAG))

export const providerLinkOf = (record: LoginParts): ProviderLink | undefined => {
  const session = providerSessionOf(record)
  return session === undefined ? undefined : { session, encryptedSid: valueOfLogin(record, ENCRYPTED_SID_TAG) }
}

/** The subject of a provider's session, from the record under its key. */
export const providerSubjectOf = (record: SessionRecord): SubjectHash | undefined =>
  record.kind === 'ended' ? hashIn(record.others?.get(SUBJECT_TAG)) : undefined

/** The tombstone that stores the subject of a provider's session. Every region with the login creates the same one. */
export const providerSubjectRecord = (
  subject: SubjectHash,
  timestamp: Timestamp,
  retainUntil: number,
): EndedRecord => ({
  kind: 'ended',
  end: { reason: 'logout', timestamp, retainUntil },
  others: withPart(undefined, SUBJECT_TAG, new Uint8Array(Buffer.from(subject, 'hex'))),
})
