/**
 * The field shapes and option groups from which message.ts builds the messages of the client protocol. The shapes are
 * named after their fields, and some names need a translation: `who` is a session's login, `written` a write position
 * (it identifies the session's last write), and `mark` a version stamp (see stamp-layout.ts).
 */
import {
  CALLER_BYTES,
  END_REASONS,
  ERROR_CODES,
  type ErrorCode,
  KEY_BYTES,
  type Level,
  LOCK_STEPS,
  MAX_ACR_BYTES,
  MAX_AMR,
  MAX_AMR_BYTES,
  MAX_DEVICE_BYTES,
  MAX_EXCEPT,
  MAX_ID_CHARS,
  MAX_POINTER_BYTES,
  MAX_RECENT_ENDS,
  MAX_SID_CHARS,
  MAX_SUBJECT_CHARS,
  TOKEN_BYTES,
} from '@sojourn/core/internal'
import { MAX_REGION_BYTES } from '../region-name.js'
import {
  bytes,
  flag,
  hex,
  list,
  numbered,
  optional,
  refuse,
  type Shape,
  single,
  sparse,
  struct,
  text,
  uint,
  type ValueOf,
  word,
} from '../shape.js'
import { MAX_SHARDS } from '../shard-of.js'
import { MAX_ASSIGNED } from './two-copies.js'

/** Ample, because one UTF-16 code unit takes at most 3 bytes of UTF-8. */
const MAX_ID_BYTES = 4 * MAX_ID_CHARS
const MAX_SUBJECT_BYTES = 4 * MAX_SUBJECT_CHARS
/** A write position is the id of a store's commit log in hex, a dot, and the number of a commit. */
const MAX_WRITTEN_BYTES = 64
/** Senders truncate longer error messages. */
export const MAX_MESSAGE_BYTES = 64 * 1_024
const MAX_PATH_BYTES = MAX_POINTER_BYTES
/** The maximum number of regions in one answer. */
const MAX_REGIONS = 1_024

/** The maximum number of pointers in the options `counters`, and `atomic` or `merge`. */
export const MAX_COUNTERS = 1_024
export const MAX_ATOMIC = 64

const LEVELS: readonly Level[] = ['local', 'majority', 'all']

/** Named levels are 0 to 2, and a number of regions is sent plus 3. */
const level = numbered<Level>(
  (value) => (typeof value === 'number' ? value + LEVELS.length : LEVELS.indexOf(value)),
  (number) => LEVELS[number] ?? number - LEVELS.length,
)

const shortText = text(64)
export const code: Shape<ErrorCode> = {
  ...shortText,
  check: (values, slot, tail) => {
    const value = shortText.check(values, slot, tail)
    return Object.hasOwn(ERROR_CODES, value) ? (value as ErrorCode) : refuse('an unknown error code')
  },
}

export const id = text(MAX_ID_BYTES)
/** Encoded by `encodeData`, or in an answer a document; limited by the frame. */
export const data = bytes
export const message = text(MAX_MESSAGE_BYTES)
export const path = text(MAX_PATH_BYTES)
/** The random id of a client or server. */
export const instance = hex(16)
export const key = hex(KEY_BYTES)
export const number = uint

const write = { write: level, timeoutMs: uint }
const update = { ...write, touch: flag, idleTimeoutMs: uint }
/** Objects and arrays that are stored as one value. */
const atomic = list(path, MAX_ATOMIC)
/** Subtrees in which everything merges. */
const merge = list(path, MAX_ATOMIC)
export const written = text(MAX_WRITTEN_BYTES)
export const subject = text(MAX_SUBJECT_BYTES)
const device = text(MAX_DEVICE_BYTES)
const acr = text(MAX_ACR_BYTES)
const amr = list(text(MAX_AMR_BYTES), MAX_AMR)
/** An identity provider's session id. */
const sid = text(4 * MAX_SID_CHARS)
const login = { device, auth: sparse({ time: uint, acr, amr, sid }) }

/** Lets a new owner of the shard recognize a retried write. Within a region only: see `WriteId` of @sojourn/core. */
const writeId = struct({
  caller: hex(CALLER_BYTES),
  number,
  settled: uint,
  isRepeated: optional(flag),
  newId: optional(id),
})

/** Within a region only: see `BATCH` of @sojourn/core. */
const batch = text(64)

export const readOptions = sparse({ read: level, timeoutMs: uint, after: written, batch })
const writeOptions = sparse(write)
export const updateOptions = sparse({ ...update, writeId, batch })
export const patchOptions = sparse({ ...update, atomic, writeId, merge, batch })
/** The identity of an object or array in the data: see `tokensOf` of @sojourn/core. */
export const object = hex(TOKEN_BYTES)
/** `assigned`: objects that were replaced, not edited in place. `within`: the objects that the client has read. */
export const replaceOptions = sparse({
  ...update,
  atomic,
  assigned: list(path, MAX_ASSIGNED),
  within: list(struct({ path, object }), MAX_ASSIGNED),
  /** The write position of the session as it was read. If it has changed, the write fails with SESSION_CHANGED. */
  unlessAfter: written,
  writeId,
  merge,
  /**
   * `tokens`: the identities of the base's arrays. `origins`: for each array that was changed by element, each
   * element's index in the base, counted from 1, or 0 if the client does not know it.
   */
  lists: struct({ tokens: list(object), origins: list(struct({ path, from: list(uint) })) }),
  batch,
})
/** `shard`: between the processes of a region, the shard whose sessions `endAll` ends. */
export const endOptions = sparse({ ...write, reason: word(END_REASONS), shard: uint, batch })
export const createOptions = sparse({
  ...write,
  id,
  idleTimeoutMs: uint,
  maxLifetimeMs: uint,
  atomic,
  subject,
  ...login,
  loggedInAt: uint,
  writeId,
  merge,
  batch,
})
export const elevateOptions = sparse({
  ...write,
  ...login,
  idleTimeoutMs: uint,
  maxLifetimeMs: uint,
  writeId,
  batch,
  rebind: flag,
  nextId: id,
})
export const rotateOptions = sparse({ ...write, graceMs: uint, writeId, batch })
/**
 * `except`: the handles of sessions to keep. `sid`: ends only the sessions with this id of an identity provider.
 * `ifKnown`: fails if no session has that `sid`, instead of ending all sessions of the subject.
 */
export const endSubjectOptions = sparse({
  ...write,
  reason: word(END_REASONS),
  except: list(key, MAX_EXCEPT),
  sid,
  ifKnown: flag,
  shard: uint,
  batch,
})
/** `ticket` identifies the requester, and `place` is its position in the lock's queue. */
export const lockOptions = sparse({ step: word(LOCK_STEPS), ticket: instance, pollMs: uint, place: uint })
export const positions = list(written, MAX_SHARDS)
export const endedHandles = list(key, MAX_RECENT_ENDS)
export const recentEndsOptions = sparse({ since: positions })
export type WireEndReadOptions = ValueOf<typeof recentEndsOptions>
export type WireLockOptions = ValueOf<typeof lockOptions>
export type WireReadOptions = ValueOf<typeof readOptions>
export type WireWriteOptions = ValueOf<typeof writeOptions>
export type WireUpdateOptions = ValueOf<typeof updateOptions>
export type WirePatchOptions = ValueOf<typeof patchOptions>
export type WireReplaceOptions = ValueOf<typeof replaceOptions>
export type WireCreateOptions = ValueOf<typeof createOptions>
export type WireElevateOptions = ValueOf<typeof elevateOptions>
export type WireRotateOptions = ValueOf<typeof rotateOptions>
export type WireEndOptions = ValueOf<typeof endOptions>
export type WireSubjectEndOptions = ValueOf<typeof endSubjectOptions>

export const sessionFields = { createdAt: uint, expiresAt: uint, data }
/** `objects`: the identities of the objects and arrays in the data: see `tokensOf` of @sojourn/core. */
export const sessionWithIdentities = { ...sessionFields, objects: list(object) }

const auth = struct({ time: uint, acr: optional(acr), amr })

/** The login of a session, and the state of its id. */
export const who = sparse({
  // Fields that are nearly always present come first.
  lastUsedAt: uint,
  written,
  subject,
  device,
  auth,
  /** For a rotated id: when it stops working, in milliseconds since the epoch. */
  opensUntil: uint,
  idleTimeoutMs: uint,
  /** The server's time, milliseconds since the epoch. */
  now: uint,
  /** With the capability `marks`: a cached copy is valid as long as the session has this version stamp. */
  mark: uint,
  sid,
})
export type WireLogin = ValueOf<typeof who>

const revisedTimes = {
  written,
  expiresAt: uint,
  lastUsedAt: uint,
  idleTimeoutMs: uint,
  now: uint,
  mark: optional(uint),
}

/** A session's new state, as an edit of a copy that the client has (revision.ts). Its login and ids are unchanged. */
export const revision = struct({ ...revisedTimes, size: uint, edit: data, objects: list(object) })

/** Before `dataEdits`: a scalar, or an empty array for a missing field, and the keys that lead to it. */
const scalar = single<unknown>(
  (value) => {
    if (Array.isArray(value)) return value.length === 0 ? undefined : refuse('a field is not a scalar')
    return typeof value !== 'object' || value === null ? value : refuse('a field is not a scalar')
  },
  (value) => (value === undefined ? [] : value),
)
const MAX_SCALAR_EDITS = 32
const MAX_SCALAR_DEPTH = 8
const isKey = (key: unknown): boolean => typeof key === 'string' && key !== '__proto__'
const keys = single<readonly string[]>((value) =>
  Array.isArray(value) && value.length > 0 && value.length <= MAX_SCALAR_DEPTH && value.every(isKey)
    ? value
    : refuse('a path is not a list of keys'),
)
export const scalarEdits = list(struct({ path: keys, was: scalar, is: scalar }), MAX_SCALAR_EDITS)
export const scalarRevision = struct({
  ...revisedTimes,
  values: list(struct({ path: keys, is: scalar }), MAX_SCALAR_EDITS),
})
export type Revision = ValueOf<typeof revision>

/** A session as shown to the subject's other devices. */
export const subjectSession = struct({
  handle: key,
  createdAt: uint,
  lastUsedAt: uint,
  expiresAt: uint,
  more: sparse({ device, auth, region: text(MAX_REGION_BYTES), loggedInAt: uint }),
})

/** For each region, whether it has stored the end of a session. */
export const endStateByRegion = list(struct({ region: text(MAX_REGION_BYTES), isHeld: flag }), MAX_REGIONS)

/** The details of a SojournError. `need` and `got` count the regions of a quorum. */
export const details = sparse({
  option: message,
  path,
  need: uint,
  got: uint,
  regions: list(text(MAX_REGION_BYTES), MAX_REGIONS),
  mayHaveApplied: flag,
  limit: uint,
  state: word(['live', 'ended', 'expired']),
  session: struct({ id, ...sessionWithIdentities }),
  /** The login of that session. */
  who,
})
