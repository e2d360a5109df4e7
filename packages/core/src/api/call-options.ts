/**
 * Declares the options of each call of the session API. The TypeScript types, the validation and the tables in the
 * manual are generated from these declarations (ADR 17).
 */

import {
  MAX_ACR_BYTES,
  MAX_AMR_BYTES,
  MAX_DEVICE_BYTES,
  MAX_SID_CHARS,
  MAX_SUBJECT_CHARS,
} from '../logins/login-limits.js'
import {
  choiceRule,
  DURATION_OR_ZERO_RULE,
  DURATION_RULE,
  FLAG_RULE,
  LEVEL_RULE,
  listRule,
  pointersRule,
  secretOption,
  textRule,
  typedOption,
  wholeNumberRule,
} from '../options/option-rules.js'
import { defaultsOf, option, optional, optionalGroup, required } from '../options/option-table.js'
import { END_REASONS, type EndReason } from '../record/lifetime.js'
import { HANDLE_RULE, ID_RULE } from './session-id.js'
import { WRITE_POSITION_RULE } from './write-position.js'

// Sets of options that several calls share. `optional` takes a rule, a description, and the default in words.
const TIMEOUT = {
  timeout: optional(DURATION_RULE, 'How long to wait for other regions', '`consistency.timeout`'),
}
const WRITE = {
  write: optional(LEVEL_RULE, 'How many regions must hold the write', '`consistency.write`'),
  ...TIMEOUT,
}
const DATA = {
  atomic: optional(
    pointersRule('/user', true),
    "JSON pointers of objects and arrays that are one value; `''` for the whole session. Added to those of the store",
    'none',
  ),
  merge: optional(
    pointersRule('/cart', true),
    'JSON pointers of arrays and objects that always merge, also when they are assigned. Added to those of the store',
    'none',
  ),
}
const RENEWAL = {
  idleTimeout: optional(DURATION_RULE, 'A new idle timeout, if the call renews the session', 'unchanged'),
}
const UPDATE = {
  ...WRITE,
  touch: option(FLAG_RULE, true, 'Also renew the idle deadline'),
  ...RENEWAL,
  ...DATA,
}
const END = {
  ...WRITE,
  reason: option(
    typedOption<EndReason>('EndReason', choiceRule(END_REASONS)),
    'logout',
    'Why the session ends, such as `revoked`',
  ),
}

const SUBJECT = textRule(
  `a string of 1 to ${MAX_SUBJECT_CHARS} characters`,
  // Lone surrogates are refused, because they would all hash to the same value.
  (subject) => subject !== '' && subject.length <= MAX_SUBJECT_CHARS && subject.isWellFormed(),
)
/** A subject may be an e-mail address, so errors never show it. */
export const SUBJECT_RULE = secretOption(SUBJECT)

/** Accepts any string, so that no User-Agent can make a login fail. Long labels are truncated later. */
const labelRule = (maxBytes: number) => textRule(`a string, of which ${maxBytes} bytes are kept`, () => true)
/** Also accepts null, which `headers.get('user-agent')` returns if the header is missing. */
const nullableLabelRule = (maxBytes: number) =>
  typedOption<string | null>('string | null', {
    allowed: labelRule(maxBytes).allowed,
    takes: (value) => value === null || typeof value === 'string',
  })

/** An identity provider's session id. It is never stored in the clear, and errors never show it. */
const SID_RULE = secretOption(
  textRule(`a string of at most ${MAX_SID_CHARS} characters`, (sid) => sid.length <= MAX_SID_CHARS),
)

const TIME_RULE = typedOption<number>('number', {
  allowed: 'milliseconds since the epoch. Up to `maxClockSkew` later than now counts as now',
  kind: 'integer',
  takes: (value) => Number.isSafeInteger(value) && (value as number) >= 0,
})
const AUTH = {
  time: optional(TIME_RULE, 'When the user authenticated, in milliseconds since the epoch', 'now'),
  acr: optional(nullableLabelRule(MAX_ACR_BYTES), 'The authentication context class (OpenID Connect)', 'none'),
  amr: optional(
    listRule<string>(labelRule(MAX_AMR_BYTES), {
      allowed: "an array of authentication methods, such as ['pwd', 'otp']",
      allowedText: 'authentication methods, separated by commas',
    }),
    'The authentication methods (RFC 8176), at most 16',
    'none',
  ),
  sid: optional(SID_RULE, "The ID token's `sid`, for back-channel logouts", "the session's"),
}
const LOGIN = {
  device: optional(nullableLabelRule(MAX_DEVICE_BYTES), 'A device label for lists of sessions', 'none'),
  auth: optionalGroup(AUTH, 'How the user was authenticated', 'authenticated now'),
}
const LIFETIMES = {
  idleTimeout: optional(DURATION_RULE, 'The session expires when unused for this long', '`session.idleTimeout`'),
  maxLifetime: optional(
    DURATION_RULE,
    'The session expires after this, even if in use. At most `session.maxLifetime`',
    '`session.maxLifetime`',
  ),
}

export const LOCK_STEPS = ['take', 'keep', 'leave'] as const
/** Must be below `LOCK_TICKET_TTL_MS`, or a request would lose its place in the lock queue during its own poll. */
const MAX_LOCK_POLL_MS = 1_000

export const DEFAULT_END_REASON = defaultsOf(END).reason

/** The option tables, by the name of the type that is generated from each. */
export const CALL_OPTIONS = {
  ReadOptions: {
    read: optional(LEVEL_RULE, 'How many regions are asked', '`consistency.read`'),
    after: optional(WRITE_POSITION_RULE, 'Wait until the region has this write: the `written` of a session', 'none'),
    ...TIMEOUT,
  },
  WriteOptions: WRITE,
  DataOptions: DATA,
  CreateOptions: {
    ...WRITE,
    id: optional(ID_RULE, 'An id that middleware chose', '256 random bits'),
    subject: optional(SUBJECT_RULE, 'The id of the user whose session it is', 'nobody'),
    ...LOGIN,
    loggedInAt: optional(
      TIME_RULE,
      'When the user logged in to another store; 0 if unknown. After a later `endSubject`, the call fails with `SESSION_EXISTS`',
      'now',
    ),
    ...LIFETIMES,
    ...DATA,
  },
  ElevateOptions: {
    ...WRITE,
    subject: required(SUBJECT_RULE, 'The id of the user who logged in'),
    ...LOGIN,
    idleTimeout: optional(DURATION_RULE, 'A new idle timeout', 'unchanged'),
    maxLifetime: LIFETIMES.maxLifetime,
    rebind: option(FLAG_RULE, false, 'Only correct `subject` and `auth.sid`, and keep the id'),
  },
  RotateOptions: {
    ...WRITE,
    grace: option(
      DURATION_OR_ZERO_RULE,
      0,
      'How long the old id keeps working. An id that middleware chose ends at once',
    ),
  },
  EndHandleOptions: END,
  EndSubjectOptions: {
    ...END,
    except: option(
      listRule<string>(HANDLE_RULE, {
        allowed: 'an array of handles of sessions that live on',
        allowedText: 'handles of sessions that live on, separated by commas',
      }),
      [],
      'Handles of sessions to keep, at most 256',
    ),
    sid: optional(
      SID_RULE,
      'End only sessions with this `auth.sid` or, if it is unknown, with none',
      'all sessions of the subject',
    ),
  },
  UpdateOptions: UPDATE,
  ReplaceOptions: {
    ...UPDATE,
    base: optional(
      typedOption<object>('object', {
        allowed: 'the data that was read',
        takes: (value) => typeof value === 'object' && value !== null,
      }),
      'The data that you read: only differences from it are written. Without it, writes since then are undone',
      'the current data',
    ),
    counters: optional(
      pointersRule('/views'),
      'JSON pointers of integers whose change is written as an increment',
      'none',
    ),
    assigned: optional(
      pointersRule('/user'),
      'JSON pointers of objects that were assigned, not changed in place. Concurrent edits of the old object are lost',
      'none',
    ),
  },
  TouchOptions: { ...WRITE, ...RENEWAL },
  EndOptions: END,
  TurnOptions: {
    step: required(choiceRule(LOCK_STEPS), 'Asks for the lock, renews it, or gives it up'),
    ticket: required(
      textRule('32 lower-case hex digits', (ticket) => /^[0-9a-f]{32}$/.test(ticket)),
      'The random name of the request',
    ),
    place: optional(wholeNumberRule(1), 'The answer to the previous `take`', 'the end of the queue'),
    pollMs: optional(wholeNumberRule(0, MAX_LOCK_POLL_MS), 'Milliseconds that `take` may wait', 'none'),
  },
  RecentEndsOptions: {
    since: optional(
      listRule(
        textRule('a position', () => true),
        { allowed: 'an array of positions' },
      ),
      'The `positions` of the previous answer',
      'none',
    ),
  },
}
