/**
 * The identity part of a record: who logged in (the authentication), and which secrets open the session (the
 * credentials). This file encodes, compares and merges it. The subject is stored only hashed and encrypted.
 */
import { afterUint, asBuffer, ByteReader, ByteWriter, nibble, uintAt } from '../../base/encoding/bytes.js'
import type { ActorId } from '../document/automerge/op.js'
import {
  compareTimestamps,
  nextTimestamp,
  readTimestamp,
  type Timestamp,
  timestampText,
  writeTimestamp,
} from './clocks.js'
import { isFarAhead } from './lifetime.js'
import { MAX_ACR_BYTES, MAX_AMR, MAX_AMR_BYTES, MAX_DEVICE_BYTES } from './login-limits.js'
import { KEY_BYTES, type SecretHash, type SessionKey } from './session-id.js'

// A session's credentials are the hashes of the secrets that open it. A secret is the second half of a session id.
//
// A rotation adds a new secret and supersedes the one that the caller presented, which stays valid for a grace period.
// Superseded secrets are remembered, so that the reuse of a stolen id can be detected. Regions can rotate concurrently,
// and merge the results.

/**
 * Each entry has a 16-byte hash, the time when it was added, and the time until which it is valid (0: not superseded).
 * Times are little-endian doubles. Entries are sorted by the time added, then by hash. They stay encoded, because most
 * sessions have one secret, which is read far more often than it changes.
 */
export type Credentials = Uint8Array

const ADDED_OFFSET = KEY_BYTES
const UNTIL_OFFSET = ADDED_OFFSET + 8
const UNTIL_BYTES = 8
const ENTRY_BYTES = UNTIL_OFFSET + UNTIL_BYTES

/**
 * The number of entries that a rotation usually keeps, including the floor (see below). Superseded secrets are dropped
 * first, oldest first. A dropped secret is refused like an unknown one, and is not reported as reused.
 */
const MAX_CREDENTIALS = 32
/** Browser tabs that rotate concurrently each get a secret. Up to this many are safe from pruning for `FRESH_MS`. */
export const MAX_FRESH_SECRETS = 128
const FRESH_MS = 60_000
/** The maximum number of secrets after a merge of partitioned regions. The next rotation prunes them. */
const MAX_MERGED_CREDENTIALS = 1_024

/**
 * The floor is the latest `added` time of any dropped secret. A merge ignores a secret up to that time unless this side
 * still lists it, so that a dropped secret cannot come back from another region.
 *
 * The floor is stored as an entry with this zero hash, and `until = MAX_SAFE_INTEGER - floor`. A merge keeps the lower
 * `until`, and so the higher floor.
 */
const FLOOR = '0'.repeat(2 * KEY_BYTES)
const floorEntry = (floor: number): Credential => ({ secret: FLOOR, added: 0, until: Number.MAX_SAFE_INTEGER - floor })
const floorOf = (all: readonly Credential[]): number => {
  const stored = all.find(({ secret }) => secret === FLOOR)
  return stored === undefined ? -1 : Number.MAX_SAFE_INTEGER - stored.until
}

interface Credential {
  readonly secret: SecretHash
  /** Milliseconds since the epoch. */
  readonly added: number
  /** The end of its grace period, in milliseconds since the epoch; 0 if it is not superseded. */
  readonly until: number
}

/** Returns the hashes of all secrets, including superseded ones. */
export const secretsIn = (credentials: Credentials): SecretHash[] => decode(credentials).map(({ secret }) => secret)

/** Returns the hashes of the secrets that no rotation has superseded. */
export const currentSecretsIn = (credentials: Credentials | undefined): SecretHash[] =>
  credentials ? decode(credentials).flatMap(({ secret, until }) => (until === 0 ? secret : [])) : []

const compareCredentials = (a: Credential, b: Credential): number =>
  a.added - b.added || (a.secret < b.secret ? -1 : a.secret > b.secret ? 1 : 0)

const decode = (credentials: Credentials): Credential[] => {
  const buffer = asBuffer(credentials)
  const entries: Credential[] = []
  for (let at = 0; at < buffer.length; at += ENTRY_BYTES)
    entries.push({
      secret: buffer.toString('hex', at, at + KEY_BYTES),
      added: buffer.readDoubleLE(at + ADDED_OFFSET),
      until: buffer.readDoubleLE(at + UNTIL_OFFSET),
    })
  return entries
}

/** Sorts and encodes credentials into a new buffer. */
const encode = (all: readonly Credential[]): Credentials => {
  const sorted = [...all].sort(compareCredentials).slice(-MAX_MERGED_CREDENTIALS)
  for (const { secret, added, until } of sorted) entryWriter.hex(secret).f64(added).f64(until)
  return entryWriter.finish()
}

const entryWriter = new ByteWriter(ENTRY_BYTES)

/**
 * Returns the reason why untrusted credentials are invalid, or undefined. It does not decode them, because it runs for
 * every record from a peer or from disk.
 */
export const credentialsFault = (bytes: Uint8Array): string | undefined => {
  const count = bytes.length / ENTRY_BYTES
  if (!Number.isInteger(count) || count === 0 || count > MAX_MERGED_CREDENTIALS)
    return 'credentials have a wrong length'
  const buffer = asBuffer(bytes)
  for (let at = 0; at < buffer.length; at += ENTRY_BYTES) {
    const added = buffer.readDoubleLE(at + ADDED_OFFSET)
    if (!isTime(added) || !isTime(buffer.readDoubleLE(at + UNTIL_OFFSET))) return 'a credential has a wrong time'
    for (let other = 0; other < at; other += ENTRY_BYTES)
      if (compareHashes(buffer, other, at) === 0) return 'a credential appears twice'
    if (at === 0) continue
    // The order must be exact, so that equal states have equal bytes.
    const previousAt = at - ENTRY_BYTES
    const order = buffer.readDoubleLE(previousAt + ADDED_OFFSET) - added || compareHashes(buffer, previousAt, at)
    if (order >= 0) return 'credentials are not in order'
  }
  return undefined
}

/** Rejects -0, which compares equal to 0 but has different bytes. */
const isTime = (time: number): boolean => Number.isSafeInteger(time) && time >= 0 && !Object.is(time, -0)

const compareHashes = (bytes: Buffer, a: number, b: number): number =>
  bytes.compare(bytes, b, b + KEY_BYTES, a, a + KEY_BYTES)

/** Splits credentials into two record parts: the latest `MAX_CREDENTIALS`, and the rest, if any. */
export const splitCredentials = (
  credentials: Credentials,
): { readonly latest: Credentials; readonly earlier: Credentials | undefined } => {
  const at = credentials.length - MAX_CREDENTIALS * ENTRY_BYTES
  return at <= 0
    ? { latest: credentials, earlier: undefined }
    : { latest: credentials.subarray(at), earlier: credentials.subarray(0, at) }
}

/** Combines the two parts of a record. In stored records, they may overlap. */
export const combineCredentials = (latest: Credentials, earlier: Credentials): Credentials => {
  const all = new Map(decode(earlier).map((entry) => [entry.secret, entry]))
  for (const entry of decode(latest)) {
    const until = earlierExpiry(entry.until, all.get(entry.secret)?.until ?? 0)
    all.set(entry.secret, { ...entry, until })
  }
  return encode([...all.values()])
}

export const newCredentials = (secret: SecretHash, now: number): Credentials =>
  entryWriter.hex(secret).f64(now).f64(0).finish()

/** The secrets that were added between two states, each with its time. */
export const newSecrets = (after: Credentials | undefined, before: Credentials | undefined): Credential[] => {
  if (after === undefined || before === undefined || sameBytes(after, before)) return []
  const known = new Set([FLOOR, ...decode(before).map(({ secret }) => secret)])
  return decode(after).filter(({ secret }) => !known.has(secret))
}

/** For a few bytes, a loop is faster than a call of `Buffer.compare`. */
const sameBytes = (a: Uint8Array, b: Uint8Array): boolean => {
  if (a.length !== b.length) return false
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return false
  return true
}

/** `reused`: the secret was superseded, and its grace is over. */
export type SecretMatch = 'open' | 'unknown' | 'reused'

/** Stands for the secret in a call by handle, which opens every session. No id resolves to it, because it is no hash. */
export const ANY_SECRET: SecretHash = 'any'

/** Checks if a secret (undefined for an id without one) opens a session. Compares all hashes, in constant time. */
export const matchSecret = (
  credentials: Credentials | undefined,
  secret: SecretHash | undefined,
  now: number,
): SecretMatch => {
  if (secret === ANY_SECRET) return 'open'
  if (credentials === undefined || secret === undefined) return credentials === secret ? 'open' : 'unknown'
  for (let byte = 0; byte < KEY_BYTES; byte++)
    scratch[byte] = (nibble(secret.charCodeAt(2 * byte)) << 4) | nibble(secret.charCodeAt(2 * byte + 1))
  let matchAt = -1
  for (let at = 0; at < credentials.length; at += ENTRY_BYTES) if (differenceAt(credentials, at) === 0) matchAt = at
  if (matchAt < 0) return 'unknown'
  for (let byte = 0; byte < UNTIL_BYTES; byte++) scratch[byte] = credentials[matchAt + UNTIL_OFFSET + byte]!
  const until = scratchView.getFloat64(0, true)
  return until === 0 || now < until ? 'open' : 'reused'
}

/** Holds the presented hash, and then the `until` of its entry. Shared, so that reading a session allocates nothing. */
const scratch = new Uint8Array(KEY_BYTES)
const scratchView = new DataView(scratch.buffer)

/** Returns 0 if the hash at this position equals the presented one. Takes constant time. */
const differenceAt = (credentials: Credentials, at: number): number => {
  let difference = 0
  for (let byte = 0; byte < KEY_BYTES; byte++) difference |= credentials[at + byte]! ^ scratch[byte]!
  return difference
}

/**
 * Returns the end of a secret's grace period, in milliseconds since the epoch; undefined if it is not superseded.
 * @param secretOf returns the secret. It is called only if the session has a superseded one, which is rare
 */
export const opensUntil = (
  credentials: Credentials | undefined,
  secretOf: () => SecretHash | undefined,
): number | undefined => {
  if (credentials === undefined || !hasSupersededSecret(credentials)) return undefined
  const secret = secretOf()
  const found = decode(credentials).find((entry) => entry.secret === secret)
  return found === undefined || found.until === 0 ? undefined : found.until
}

const hasSupersededSecret = (credentials: Credentials): boolean => {
  for (let at = UNTIL_OFFSET; at < credentials.length; at += ENTRY_BYTES)
    for (let byte = at; byte < at + UNTIL_BYTES; byte++) if (credentials[byte] !== 0) return true
  return false
}

const isJustIssued = ({ added, until }: Credential, now: number): boolean => until === 0 && added > now - FRESH_MS

/** True if the session has the maximum number of fresh secrets, so that another rotation must wait. */
export const hasMaxFreshSecrets = (credentials: Credentials, now: number): boolean =>
  credentials.length >= MAX_FRESH_SECRETS * ENTRY_BYTES &&
  decode(credentials).filter((entry) => isJustIssued(entry, now)).length >= MAX_FRESH_SECRETS

/** Rotations that are closer together may be parallel requests of one client, whatever their grace. */
const PARALLEL_MS = 1_000

/**
 * True if two parties hold the session, because another secret was issued more than a grace period after `presented`. A
 * single client continues with one of the latest secrets, even after parallel requests and lost responses.
 */
export const isForked = (credentials: Credentials, presented: SecretHash, graceMs: number): boolean => {
  const all = decode(credentials)
  const own = all.find(({ secret }) => secret === presented)
  // Only a secret that is not superseded counts: the later secrets of a superseded one may have replaced it.
  return own?.until === 0 && all.some(({ added }) => added > own.added + Math.max(graceMs, PARALLEL_MS))
}

/** Replaces the secret `presented` with `next`. The old one stays valid for `graceMs`, unless it expires earlier. */
export const supersede = (
  credentials: Credentials,
  presented: SecretHash,
  next: SecretHash,
  now: number,
  graceMs: number,
): Credentials => {
  // Without a grace period, use 1, which is in the past even for a slow clock. 0 would mean "not superseded".
  const until = graceMs === 0 ? 1 : now + graceMs
  const before = decode(credentials)
  const latest = before.reduce((time, { added }) => Math.max(time, added), 0)
  const all = [
    ...before.map((entry) =>
      entry.secret === presented ? { ...entry, until: earlierExpiry(entry.until, until) } : entry,
    ),
    // Later than all earlier secrets even if the clock is behind, so that the older ones are dropped first.
    { secret: next, added: Math.max(now, latest + 1), until: 0 },
  ]
  if (all.length <= MAX_CREDENTIALS) return encode(all)
  // Never prune a secret that was just issued, or the presented one during its grace period: a client may still use it.
  const isFresh = (entry: Credential) => isJustIssued(entry, now) || (entry.secret === presented && entry.until > now)
  return encode(prune(all, now, isFresh))
}

/** Drops expired secrets first, then those in their grace period, then the rest, oldest first. Fresh ones are kept. */
const prune = (all: readonly Credential[], now: number, isFresh: (credential: Credential) => boolean): Credential[] => {
  const keepPriority = (entry: Credential) => (isFresh(entry) ? 3 : entry.until === 0 ? 2 : now < entry.until ? 1 : 0)
  const secrets = all
    .filter(({ secret }) => secret !== FLOOR)
    .sort((a, b) => keepPriority(b) - keepPriority(a) || compareCredentials(b, a))
  const dropped = secrets.splice(Math.max(MAX_CREDENTIALS - 1, secrets.filter(isFresh).length))
  return [...secrets, floorEntry(dropped.reduce((floor, { added }) => Math.max(floor, added), floorOf(all)))]
}

/** The earlier of two expiry times, where 0 means never. */
const earlierExpiry = (a: number, b: number): number => (a === 0 ? b : b === 0 ? a : Math.min(a, b))

/**
 * Merges credentials: the union without secrets that one side has dropped. A secret that one side has superseded is
 * superseded. The merge is associative, commutative and idempotent, because a secret only moves from unknown to present
 * to dropped, and the later state wins.
 */
export const joinCredentials = (a: Credentials | undefined, b: Credentials | undefined): Credentials | undefined => {
  if (a === undefined || b === undefined) return a ?? b
  if (Buffer.compare(a, b) === 0) return a
  const ourEntries = decode(a)
  const theirEntries = decode(b)
  const ourFloor = floorOf(ourEntries)
  const theirFloor = floorOf(theirEntries)
  const theirSecrets = new Set(theirEntries.map(({ secret }) => secret))
  const joined = new Map<SecretHash, Credential>()
  // Keep a secret that only one side has, unless it is at or below the other side's floor: that side has dropped it.
  for (const entry of ourEntries)
    if (entry.secret === FLOOR || entry.added > theirFloor || theirSecrets.has(entry.secret))
      joined.set(entry.secret, entry)
  for (const theirs of theirEntries) {
    const { secret, added, until } = theirs
    const ours = joined.get(secret)
    if (ours)
      joined.set(secret, { secret, added: Math.min(ours.added, added), until: earlierExpiry(ours.until, until) })
    else if (secret === FLOOR || added > ourFloor) joined.set(secret, theirs)
  }
  const encoded = encode([...joined.values()])
  return Buffer.compare(encoded, a) === 0 ? a : encoded
}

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

/** Serializes an identity for the record's version hash. Empty if there is none. */
export const identityText = (identity: Identity | undefined): string => {
  if (identity === undefined) return ''
  const { authentication, credentials } = identity
  const { timestamp, subject = '', details } = authentication ?? {}
  const loginText = timestamp ? `${timestampText(timestamp)} ${subject} ${details?.toHex() ?? ''}` : ''
  return ` identity ${loginText} ${credentials?.toHex() ?? ''}`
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
