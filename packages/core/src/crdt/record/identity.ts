/**
 * The identity part of a record: who logged in (the authentication), and which secrets open the session (the
 * credentials). This file encodes, compares and merges it. The subject is stored only hashed and encrypted.
 */

import { afterUint, ByteReader, ByteWriter, uintAt } from '../../base/encoding/bytes.js'
import type { ActorId } from '../document/automerge/op.js'
import { type Credentials, joinCredentials, newCredentials } from './credentials.js'
import { isFarAhead } from './lifetime.js'
import { MAX_ACR_BYTES, MAX_AMR, MAX_AMR_BYTES, MAX_DEVICE_BYTES } from './login-limits.js'
import { KEY_BYTES, type SecretHash, type SessionKey } from './session-id.js'
import {
  compareTimestamps,
  nextTimestamp,
  readTimestamp,
  type Timestamp,
  timestampText,
  writeTimestamp,
} from './timestamp.js'

/** The first 16 bytes of an HMAC of the subject under a key of the cluster, as 32 hex digits. */
export type SubjectHash = string

/** The user, time and method of a login. In a merge, the later login wins, with its lifetime and credentials. */
export interface Authentication {
  readonly timestamp: Timestamp
  /** Undefined if nobody logged in, and only the device was named. */
  readonly subject: SubjectHash | undefined
  /** The {@link LoginDetails}, kept encoded because few callers need them. */
  readonly details: Uint8Array
}

/** The visible details of a login. */
export interface LoginDetails {
  /** The subject, encrypted under a key of the cluster. */
  readonly encryptedSubject: Uint8Array | undefined
  readonly device: string | undefined
  /** The time of the login, milliseconds since the epoch. */
  readonly time: number
  /** Authentication context class and methods, as in OpenID Connect and RFC 8176. */
  readonly acr: string | undefined
  readonly amr: readonly string[]
  /** The region of the login. */
  readonly region: string
}

export interface Identity {
  readonly authentication: Authentication | undefined
  /** Undefined if middleware chose the id. */
  readonly credentials: Credentials | undefined
}

const MAX_ENCRYPTED_SUBJECT_BYTES = 1_024
const MAX_REGION_BYTES = 256
const MAX_DETAILS_BYTES = 4_096

/** Truncates a label, such as a User-Agent, to whole characters within the limit. Returns undefined if it is empty. */
export const truncateLabel = (text: string | null | undefined, maxBytes: number): string | undefined => {
  // A UTF-16 code unit takes at least one byte, so no more than this can fit.
  const bytes = Buffer.from(text?.slice(0, maxBytes).toWellFormed() ?? '')
  let end = Math.min(bytes.length, maxBytes)
  // Step back over UTF-8 continuation bytes, so that no character is cut in half.
  while (end < bytes.length && (bytes[end]! & 0xc0) === 0x80) end--
  return end === 0 ? undefined : bytes.toString('utf8', 0, end)
}

/** The descriptive texts of a login. */
export interface LoginLabels {
  readonly device?: string | null | undefined
  readonly auth?: { readonly acr?: string | null | undefined; readonly amr?: readonly string[] | undefined } | undefined
}

interface TruncatedLabels {
  readonly device?: string | undefined
  readonly auth?: { readonly acr?: string | undefined } | undefined
}

/** Returns a login with its labels truncated to their limits. */
export const withTruncatedLabels = <L extends LoginLabels>(login: L): L & TruncatedLabels => {
  const { device, auth } = login
  if (device === undefined && auth === undefined) return login as L & TruncatedLabels
  const amr = auth?.amr?.map((method) => truncateLabel(method, MAX_AMR_BYTES)).filter((method) => method !== undefined)
  return {
    ...login,
    device: truncateLabel(device, MAX_DEVICE_BYTES),
    auth: auth && { ...auth, acr: truncateLabel(auth.acr, MAX_ACR_BYTES), amr },
  }
}

const writer = new ByteWriter(512)

export const encodeDetails = ({ encryptedSubject, device, time, acr, amr, region }: LoginDetails): Uint8Array => {
  writer
    .bytes(encryptedSubject ?? NO_BYTES)
    .text(device ?? '')
    .uint(time)
    .text(acr ?? '')
    .uint(amr.length)
  for (const method of amr) writer.text(method)
  return writer.text(region).finish()
}

const NO_BYTES = new Uint8Array(0)

/** @throws RECORD_INVALID */
export const decodeDetails = (bytes: Uint8Array): LoginDetails => {
  const reader = new ByteReader(bytes, 'RECORD_INVALID')
  const encrypted = reader.bytes(MAX_ENCRYPTED_SUBJECT_BYTES)
  const device = reader.text(MAX_DEVICE_BYTES)
  const time = reader.uint()
  const acr = reader.text(MAX_ACR_BYTES)
  const amr: string[] = []
  for (let count = reader.uint(MAX_AMR); count > 0; count--) amr.push(reader.text(MAX_AMR_BYTES))
  const region = reader.text(MAX_REGION_BYTES)
  reader.end()
  return {
    encryptedSubject: encrypted.length > 0 ? encrypted : undefined,
    device: device === '' ? undefined : device,
    time,
    acr: acr === '' ? undefined : acr,
    amr,
    region,
  }
}

/** Extracts the encrypted subject from validated details, without decoding the rest. */
export const encryptedSubjectIn = (details: Uint8Array): Uint8Array => {
  const start = afterUint(details, 0)
  return details.subarray(start, start + uintAt(details, 0))
}

export const writeAuthentication = (out: ByteWriter, { timestamp, subject, details }: Authentication): ByteWriter => {
  writeTimestamp(out, timestamp).u8(subject === undefined ? 0 : 1)
  if (subject !== undefined) out.hex(subject)
  return out.bytes(details)
}

export const readAuthentication = (reader: ByteReader): Authentication => {
  const timestamp = readTimestamp(reader)
  const subject = reader.flag() ? reader.hex(KEY_BYTES) : undefined
  const details = reader.bytes(MAX_DETAILS_BYTES)
  decodeDetails(details)
  // Copied, so that it does not keep the whole frame in memory.
  return { timestamp, subject, details: new Uint8Array(details) }
}

/**
 * Compares by timestamp. Equal timestamps mean the same login; if one is forged, the larger bytes win in every region.
 */
export const compareAuthentications = (a: Authentication | undefined, b: Authentication | undefined): number => {
  if (a === undefined || b === undefined) return Number(a !== undefined) - Number(b !== undefined)
  if (a === b) return 0
  return (
    compareTimestamps(a.timestamp, b.timestamp) ||
    compareText(a.subject, b.subject) ||
    Buffer.compare(a.details, b.details)
  )
}

const compareText = (a = '', b = ''): number => (a < b ? -1 : a > b ? 1 : 0)

/**
 * Takes the later login with its credentials, or merges the credentials of the same login. A secret from before a login
 * therefore never opens the session afterwards, whichever region created it.
 */
export const joinIdentities = (a: Identity | undefined, b: Identity | undefined): Identity | undefined => {
  if (a === b) return a
  const order = compareAuthentications(a?.authentication, b?.authentication)
  if (order !== 0) return order > 0 ? a : b
  const credentials = joinCredentials(a?.credentials, b?.credentials)
  if (a && credentials === a.credentials) return a
  if (b && credentials === b.credentials) return b
  return { authentication: a?.authentication, credentials }
}

export const sameCredentials = (a: Identity | undefined, b: Identity | undefined): boolean =>
  Buffer.compare(a?.credentials ?? NO_BYTES, b?.credentials ?? NO_BYTES) === 0

export const sameIdentity = (a: Identity | undefined, b: Identity | undefined): boolean =>
  a === b || (compareAuthentications(a?.authentication, b?.authentication) === 0 && sameCredentials(a, b))

const toHex = (bytes: Uint8Array | undefined): string => Buffer.from(bytes ?? NO_BYTES).toString('hex')

/** Serializes an identity for the record's version hash. Empty if there is none. */
export const identityText = (identity: Identity | undefined): string => {
  if (identity === undefined) return ''
  const { authentication, credentials } = identity
  const { timestamp, subject = '', details } = authentication ?? {}
  const loginText = timestamp ? `${timestampText(timestamp)} ${subject} ${toHex(details)}` : ''
  return ` identity ${loginText} ${toHex(credentials)}`
}

/** Links a login to its session at an identity provider: see `provider-session.ts`. */
export interface ProviderLink {
  /** The hashed `sid`. */
  readonly session: SubjectHash
  /** Undefined for a stored login that has only the hash. */
  readonly encryptedSid: Uint8Array | undefined
}

/** The identity of a new login or session. */
export interface NewIdentity {
  /** Undefined for an id without a secret. */
  readonly secret: SecretHash | undefined
  /** Undefined if there is no login and no device. */
  readonly authentication: Authentication | undefined
  readonly providerLink?: ProviderLink | undefined
  /** For a new session that a step-up has copied: see `first-handle.ts`. */
  readonly firstHandle?: SessionKey | undefined
}

/**
 * Builds the identity of a new session or login.
 * @param before the timestamp of the last login. The new one must be later, even if that login arrived in the meantime.
 * A timestamp from a wrong clock is ignored, because no other region accepts it
 */
export const newIdentity = (
  { secret, authentication }: NewIdentity,
  before: Timestamp | undefined,
  now: number,
  actor: ActorId,
): Identity | undefined => {
  if (secret === undefined && authentication === undefined) return undefined
  const needsLaterTimestamp =
    authentication &&
    before &&
    compareTimestamps(before, authentication.timestamp) >= 0 &&
    !isFarAhead({ timestamp: before }, now)
  return {
    authentication: needsLaterTimestamp
      ? { ...authentication, timestamp: nextTimestamp(before, now, actor) }
      : authentication,
    credentials: secret === undefined ? undefined : newCredentials(secret, now),
  }
}
