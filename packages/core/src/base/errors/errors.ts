/** The errors of all Sojourn packages: one table of codes, and one class. */
import { recognizeAcrossReloads } from '../ports/hot-reload.js'

/**
 * Every failure that leaves a Sojourn package is a {@link SojournError} with one of these codes. A row has the HTTP
 * status and the meaning; the message of an error adds details.
 */
// biome-ignore format: one row a line
const ERRORS = {
  SESSION_NOT_FOUND: [404, 'No live session has this id here: it ended, expired, never existed, or has not arrived yet. Treat the user as logged out.'],
  SESSION_EXISTS: [409, 'The id belongs to another session, perhaps one that ended. Use a new id.'],
  SUBJECT_LIMIT: [409, "The subject has session.maxPerSubject sessions, and session.atLimit is 'refuse'. End one of them first."],
  SESSION_CHANGED: [409, 'Another process changed the session while an update ran. `update` then runs its function again.'],
  SESSION_CONFLICT: [409, "A request's save may undo an overlapping login, logout or locked save; nothing was written. The warning `SOJOURN_REFUSED_SAVE` and the error's `cause` name the remedy."],
  SESSION_TOO_LARGE: [413, 'The session would exceed limits.maxSessionBytes; nothing was written. Keep large data elsewhere.'],
  INVALID_DATA: [400, 'The data has a value that a session cannot hold; nothing was written. `path` says where.'],
  DOCUMENT_INVALID: [400, 'The Automerge document is no export of this session; nothing was written. Start from `exportDocument`.'],
  DOCUMENT_TOO_LARGE: [413, 'The Automerge document has too many changes, operations or levels; nothing was written. Start from a new export.'],
  DOCUMENT_OUTDATED: [409, 'The export has been merged before, or the session can no longer tell; nothing was written. Start from a new export.'],
  INVALID_OPTION: [400, 'An option is missing, unknown or out of range. The message says what is allowed.'],
  COMMAND_REFUSED: [400, 'A Redis or Memcached command is unknown, or has wrong arguments. The reply says which.'],
  REQUEST_DIFFERS: [422, 'An HTTP request has the `name` or `Idempotency-Key` of an earlier one, but other writes. Only the earlier one counts. Give each request its own.'],
  QUORUM_UNMET: [503, 'Too few regions answered in time. With `mayHaveApplied`, the write is stored here and will spread: do not repeat it. Check the links.'],
  OVERLOADED: [503, 'A queue is full; nothing was written. Retry later; the message names the limit.'],
  TIMEOUT: [504, 'No answer came in time. A write may have been applied: read before you repeat it.'],
  LOCK_TIMEOUT: [503, 'Earlier requests of the session kept its lock for too long. Exempt slow requests from `lock`.'],
  LOCK_LOST: [503, 'The request lost its lock, because it was aborted, streamed or stalled. Its changes were not saved.'],
  REPLICA_CLOSED: [503, 'The replica is closed. Make no calls after `close()`.'],
  CLIENT_CLOSED: [503, 'The client is closed. Make no calls after `close()`.'],
  UNAVAILABLE: [503, 'No server, process or database answers; the message says which. Nothing was written, unless `mayHaveApplied` is set.'],
  CONNECTION_LOST: [503, 'The connection was lost before the answer. A write may have been applied: read before you repeat it.'],
  SHARD_MOVED: [503, 'Another process of the region runs the shard now; nothing was written. `openRegion` repeats such calls.'],
  TOKEN_REFUSED: [401, "The server does not know the token. Compare it with the server's tokens file."],
  SCOPE_REFUSED: [403, "The token's scope does not allow the call. Use a token with a higher one."],
  TOKEN_INVALID: [401, 'The JWT is invalid, or its session has ended; see `reason`. Ask for a new login.'],
  CSRF_REFUSED: [403, 'The request comes from another site, or has no valid CSRF token. Refuse it.'],
  STORE_LOCKED: [500, 'Another process has the data directory open. Use `openRegion` in both, which share it.'],
  STORE_FOREIGN: [500, 'The directory or database belongs to another region. Correct `region`, or use an empty one.'],
  STORE_CORRUPT: [500, 'Stored data is damaged, and no peer had a good copy. With peers, move the directory away: they fill it again. Otherwise, restore a backup.'],
  STORE_FAILED: [500, 'The disk is full or broken, or the database does not answer. `cause` has the error.'],
  STORE_FENCED: [500, 'Another process has taken the shard over, and the region goes on by itself.'],
  STORE_MOVED: [500, 'The region has left this location, or has not arrived yet. Give the new `location`, with `movedFrom` until the move is done.'],
  STORE_FORMAT: [500, 'This version of Sojourn cannot read the format of the store. Upgrade.'],
  ENCRYPTION_KEY: [500, 'A key of the key ring is missing or wrong, or the store is not encrypted. Nothing was changed.'],
  SINK_FAILED: [503, 'A sink or the archive cannot be reached, or refused a request. Events wait in the journal; the message has the cause.'],
  CLOCK_UNTRUSTED: [500, 'The wall clock jumped, or most regions disagree with it. Fix NTP.'],
  INVARIANT_BROKEN: [500, "A check of Sojourn's own state has failed. The region goes on, and reports each check only once. Report a bug, with the message."],
  ITEM_REFUSED: [500, "A peer's write is dated far ahead, or grows a session too much, and was skipped. Check the peer's clock and limits."],
  CHANGE_INVALID: [500, 'A peer sent an invalid change. Check that its limits are the same.'],
  RECORD_INVALID: [500, 'A peer sent an invalid session. Check that its limits are the same.'],
  FRAME_INVALID: [400, 'A peer sent an invalid frame. Check that it runs Sojourn.'],
  FRAME_TOO_LARGE: [413, 'A peer sent a frame larger than limits.maxFrameBytes. Set the same limits in all regions.'],
  FRAME_UNEXPECTED: [500, 'The other side sent a frame out of order. If it recurs, report a bug.'],
  OPTIONS_DIFFER: [500, 'A peer or another process has other values for options that must be the same everywhere. The message names them.'],
  LINK_UNREACHABLE: [500, 'The peer cannot be reached. Check the address, and that the peer runs.'],
  LINK_VERSION: [500, 'The two sides have no protocol version in common. Upgrade the older one.'],
  LINK_SECRET: [500, 'The peer has another link secret. Set the same in all regions. A line break from a file counts as part of it.'],
  LINK_REGION: [500, 'The peer is not a member. Check `peers`, or run `sojourn region add`. A damaged region also refuses peers that cannot refill it.'],
  LINK_REGION_TAKEN: [500, 'Two stores run, or have run, as the same region. Stop the clone, or give it its own `secret` and `peers`.'],
  LINK_CLUSTER: [500, 'Several stores answer as one region, or two clusters share the secret. The machines of a region need a server or a database.'],
  LINK_SKEW: [500, 'The clocks differ by more than maxClockSkew. Fix NTP.'],
  LINK_TLS: [500, "The TLS handshake failed: a certificate is untrusted, expired, missing, or for another host, or only one side uses a key from the secret or the token."],
  LINK_CERTIFICATE: [500, "The peer's certificate is not for its region (`bindRegion`). Issue one with that name."],
  LINK_TIMEOUT: [500, "The peer was silent for links.timeout. Check the network and the peer's load."],
  LINK_DUPLICATE: [500, 'Both regions dialed, and kept the other connection.'],
  LINK_REPLACED: [500, 'The peer opened a new connection.'],
  LINK_CLOSED: [500, 'The connection ended. The replica dials again.'],
  LINK_OVERLOADED: [500, 'The peer reads too slowly, so the link starts again. Check its load and the bandwidth.'],
} as const

export type ErrorCode = keyof typeof ERRORS

/** A function, so that a bundler can leave out the texts. */
const meanings = () => Object.fromEntries(Object.entries(ERRORS).map(([code, [, meaning]]) => [code, meaning]))

/** Every code, with its meaning. */
export const ERROR_CODES = /* @__PURE__ */ meanings() as {
  readonly [code in ErrorCode]: (typeof ERRORS)[code][1]
}

/** The HTTP status for a code. It is 500 if the caller cannot correct the error. */
export const httpStatusOf = (code: ErrorCode): number => ERRORS[code][0]

/** Additional fields of an error. Each code has only some of them. */
export interface ErrorDetails {
  /** INVALID_OPTION: the option's path, such as `session.idleTimeout`. */
  readonly option?: string
  /**
   * INVALID_DATA: a JSON pointer to the invalid value. SESSION_TOO_LARGE: a pointer to the largest field.
   * SESSION_CONFLICT: a pointer to the field that both requests have used.
   */
  readonly path?: string
  /** QUORUM_UNMET: the number of regions that the level requires, including this one. */
  readonly need?: number
  /** QUORUM_UNMET: the number of regions that answered, including this one. */
  readonly got?: number
  /** QUORUM_UNMET: the regions that answered. UNAVAILABLE: the peers, if this region knows that it lacks their data. */
  readonly regions?: readonly string[]
  /**
   * Set if a write may have been applied, so that repeating it may apply it twice. QUORUM_UNMET: it is durable in this
   * region and will spread. CONNECTION_LOST, TIMEOUT: it is unknown if the server received it. STORE_FAILED: it is in
   * the journal, but may be lost in a power failure.
   */
  readonly mayHaveApplied?: boolean
  /**
   * SESSION_TOO_LARGE, FRAME_TOO_LARGE, OVERLOADED, INVALID_DATA of a counter: the limit that was reached. QUORUM_UNMET
   * of a read with `after`: the timeout in milliseconds, if a region was linked and did not answer within it.
   */
  readonly limit?: number
  /** SESSION_EXISTS: the state of the existing session. */
  readonly state?: 'live' | 'ended' | 'expired'
  /**
   * QUORUM_UNMET of a write: the current session in this region. After `create` and `rotate`, nobody else knows its id.
   * Not enumerable, so that loggers do not write the id.
   */
  readonly session?: unknown
  /**
   * CSRF_REFUSED, TOKEN_INVALID: the reason as a short code, listed in @sojourn/identity. STORE_FAILED: `unanswered`
   * if a database is away, and `full` if the storage has no space.
   */
  readonly reason?: string
  readonly cause?: unknown
}

/**
 * The error of a failed call. {@link ErrorDetails} lists the fields of each code.
 *
 * @example
 * try { await sessions.update(id, { seen: true }, { write: 'all' }) }
 * catch (error) { if (!isSojournError(error, 'QUORUM_UNMET')) throw error }
 */
export class SojournError extends Error {
  declare readonly option?: string
  declare readonly path?: string
  declare readonly need?: number
  declare readonly got?: number
  declare readonly regions?: readonly string[]
  declare readonly mayHaveApplied?: boolean
  declare readonly limit?: number
  declare readonly state?: 'live' | 'ended' | 'expired'
  declare readonly reason?: string
  /** QUORUM_UNMET of a write: the `Session`, as this region has stored it. */
  // biome-ignore lint/suspicious/noExplicitAny: apps cast it to their own types, which `Session` would refuse.
  declare readonly session?: any
  /**
   * The HTTP status that an error handler should send. The middleware sets it on the errors with which it fails a
   * request, on those of `session.save()`, on the SESSION_NOT_FOUND of `session.reload()`, and on outages in the
   * session's other methods. CSRF_REFUSED always has it. Errors of the session API have none, because Express would
   * send it to the browser.
   */
  declare status?: number
  readonly #code: ErrorCode

  constructor(code: ErrorCode, message: string, details: ErrorDetails = {}) {
    const { cause, session, ...fields } = details
    super(`${code}: ${message}`, cause === undefined ? undefined : { cause })
    this.#code = code
    for (const [name, value] of Object.entries(fields)) if (value !== undefined) Object.assign(this, { [name]: value })
    if (session !== undefined) Object.defineProperty(this, 'session', { value: session })
  }

  get code(): ErrorCode {
    return this.#code
  }

  /** Includes code and message for JSON loggers, and excludes fields that are not enumerable. */
  toJSON(): object {
    return Object.assign({ name: this.name, code: this.code, message: this.message }, this)
  }

  static {
    // Defined on the prototype, because printed errors already show name and code in the first line. Loggers that use
    // `for … in` still find the code.
    Object.defineProperty(SojournError.prototype, 'name', { value: 'SojournError', configurable: true, writable: true })
    Object.defineProperty(SojournError.prototype, 'code', { enumerable: true })
    recognizeAcrossReloads('SojournError', SojournError)
  }
}

/**
 * True for a SojournError, with the given code if there is one.
 * @example
 * try {
 *   await sessions.update(id, { theme: 'dark' })
 * } catch (error) {
 *   if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
 * }
 */
export const isSojournError = (error: unknown, code?: ErrorCode): error is SojournError =>
  error instanceof SojournError && (code === undefined || error.code === code)

/**
 * The message of an error without its code.
 * @example messageOf(new SojournError('TIMEOUT', 'no answer')) // 'no answer'
 */
export const messageOf = ({ code, message }: SojournError): string =>
  message.startsWith(`${code}: `) ? message.slice(code.length + 2) : message

/** The message of anything that was thrown, which need not be an `Error`. */
export const errorMessage = (error: unknown): string => (error instanceof Error ? error.message : String(error))

/** Adds the HTTP status to an error. Frameworks send that status, but not the message, which is for developers. */
export const withHttpStatus = (error: SojournError, httpStatus: number): SojournError => {
  const status = { value: httpStatus, configurable: true, writable: true }
  return Object.defineProperties(error, { status, statusCode: status, expose: { ...status, value: false } })
}

/** Returns the same error with `mayHaveApplied` set, for a write that may have been applied in whole or in part. */
export const asUncertain = (error: SojournError): SojournError =>
  error.mayHaveApplied
    ? error
    : new SojournError(error.code, messageOf(error), {
        ...(error as object),
        session: error.session,
        cause: error,
        mayHaveApplied: true,
      })

/** Parses the message of an error; undefined if it does not begin with a known code. */
export const parseError = (text: string, details?: ErrorDetails): SojournError | undefined => {
  const [, code = '', message = ''] = /^([A-Z_]+): (.*)$/s.exec(text) ?? []
  return Object.hasOwn(ERRORS, code) ? new SojournError(code as ErrorCode, message, details) : undefined
}

/** The error for an option. Unlike `invalidOption` and `refuseOption`, it leaves the message as it is. */
export const optionError = (option: string, message: string): SojournError =>
  new SojournError('INVALID_OPTION', message, { option })

/** @param problem continues the sentence that begins with the option's path */
export const invalidOption = (option: string, problem: string): SojournError =>
  optionError(option, `${option} ${problem}`)

export const sessionNotFound = (): SojournError =>
  new SojournError(
    'SESSION_NOT_FOUND',
    'no live session has this id here. It has ended or expired, a login has changed its id, or it has not reached this region yet',
  )

/** The start of the message for a corrupt record that no peer has repaired so far. */
export const UNREADABLE_TEXT = 'the stored record cannot be read'
/** The same, once it is certain that no peer can repair it. */
export const LOST_RECORD_TEXT = `${UNREADABLE_TEXT}, and no other region has a good copy`

/** True if the record of one session is corrupt. STORE_CORRUPT can also concern the whole store. */
export const isUnreadableRecord = (error: unknown): error is SojournError =>
  isSojournError(error, 'STORE_CORRUPT') && error.message.includes(UNREADABLE_TEXT)

/** True if the record of one session is corrupt, and will stay so. */
export const isLostRecord = (error: unknown): boolean =>
  isUnreadableRecord(error) && error.message.includes(LOST_RECORD_TEXT)

/**
 * Runs a step, and returns undefined if it throws. It is for callers that have a fallback, whatever the cause.
 * @example tryOrUndefined(() => readFileSync('/proc/self/stat', 'utf8')) ?? ''
 */
export const tryOrUndefined = <T>(step: () => T): T | undefined => {
  try {
    return step()
  } catch {
    return undefined
  }
}
