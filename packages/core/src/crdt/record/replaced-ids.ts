/**
 * Remembers which ids of a session were replaced, when, and whether by a login or a rotation, so that an operator can
 * tell an old cookie from a mistyped one. The credentials cannot say that: a login discards them, and they do not
 * record which secret has replaced which.
 *
 * It is an optional part of a record, and opens nothing. Its entries are sorted newest first, and begin with their time
 * in big endian. So of two concurrent lists, the one with the later replacement wins.
 */
import { asBuffer } from '../../base/encoding/bytes.js'
import { type RecordParts, type UnknownParts, withPart } from './record.js'
import type { SecretHash } from './session-id.js'

const REPLACED_IDS_TAG = 16
const MAX_REPLACED_IDS = 8

const CAUSES = ['login', 'rotation'] as const

// An entry has the time, the index of the cause, and the first bytes of the secret's hash.
const TIME_BYTES = 6
const MAX_ENTRY_TIME = 2 ** (8 * TIME_BYTES) - 1
const HASH_AT = TIME_BYTES + 1
const ENTRY_BYTES = HASH_AT + 8

export interface IdReplacement {
  readonly by: (typeof CAUSES)[number]
  /** Milliseconds since the epoch. */
  readonly at: number
}

type Parts = Pick<RecordParts, 'others'>

const entriesOf = ({ others }: Parts): Buffer[] => {
  const part = asBuffer(others?.get(REPLACED_IDS_TAG) ?? new Uint8Array(0))
  const length = Math.min(Math.floor(part.length / ENTRY_BYTES), MAX_REPLACED_IDS)
  return Array.from({ length }, (_, index) => part.subarray(index * ENTRY_BYTES, (index + 1) * ENTRY_BYTES))
}

const timeOf = (entry: Buffer): number => entry.subarray(0, TIME_BYTES).reduce((time, byte) => time * 256 + byte, 0)

const hashPrefixOf = (secret: SecretHash): Buffer => Buffer.from(secret.slice(0, 2 * (ENTRY_BYTES - HASH_AT)), 'hex')

/** Returns a record's optional parts after the replacement of some secrets. */
export const withReplacedIds = (
  record: Parts,
  secrets: readonly SecretHash[],
  { by, at }: IdReplacement,
): UnknownParts | undefined => {
  if (secrets.length === 0) return record.others
  const earlier = entriesOf(record)
  // The new list must win over the previous one, even if this clock is slow.
  const time = Math.min(Math.max(Math.floor(at), earlier[0] ? timeOf(earlier[0]) + 1 : 0), MAX_ENTRY_TIME)
  const head = [Buffer.from(time.toString(16).padStart(2 * TIME_BYTES, '0'), 'hex'), Uint8Array.of(CAUSES.indexOf(by))]
  const added = secrets.map((secret) => Buffer.concat([...head, hashPrefixOf(secret)]))
  const part = Buffer.concat([...added, ...earlier].slice(0, MAX_REPLACED_IDS))
  return withPart(record.others, REPLACED_IDS_TAG, new Uint8Array(part))
}

/** Returns how a secret was replaced, if the record remembers that. Hashes are compared in constant time. */
export const replacementOf = (record: Parts, secret: SecretHash): IdReplacement | undefined => {
  const prefix = hashPrefixOf(secret)
  const [entry] = entriesOf(record).filter(
    (each) => prefix.reduce((difference, byte, index) => difference | (byte ^ each[HASH_AT + index]!), 0) === 0,
  )
  const by = entry && CAUSES[entry[TIME_BYTES]!]
  return by && { by, at: timeOf(entry) }
}
