/**
 * Decides which write saves a request's data: a change, a new session, a login or a logout (ADR 90).
 *
 * The decision is one pure table, for Sojourn's middleware and for `SojournStore`. Three facts select a cell: the
 * session's state and the change of its user select the row, and the possible change of id selects the column. `Saver`
 * collects them, and carries out the write.
 */
import type { LoginChange } from './login-change.js'
import type { RequestSessionState } from './session-state.js'

/** The way in which the session can get a new id, if this save needs one. These are the columns of the table. */
export type IdChange =
  /** The session can keep its handle, and only the secret half of its id is replaced. */
  | 'new secret'
  /** The data must move to a new session, for example because the new id has already been given out. */
  | 'new session'
  /** The headers have been sent, so no new id can reach the browser. */
  | 'too late'
  /** The caller insists on the present id, as koa-session and @fastify/session do. */
  | 'same id'
  /** The same, but this request has created the session, so nobody else can have planted or learned its id. */
  | 'own id'

export type SessionWrite =
  /** Writes the differences. */
  | 'change'
  /** Stores a new session. */
  | 'create'
  /** Logs in to the existing session: gives it a user and a new secret, and then writes the differences. */
  | 'elevate'
  /** Logs in to the existing session under its present id, and then writes the differences. */
  | 'bind'
  /** Starts a new session with a copy of the data, and then ends the previous session. */
  | 'copy'
  /** Ends the session, and keeps the remaining data in an anonymous one. */
  | 'log out'
  /** Discards the changes, because the session has ended or the store is unreachable. */
  | 'drop'
  /** Discards the changes, because they would need a new cookie after the headers were sent. */
  | 'drop late'
  /** Fails a login that would keep its id. Anyone who knew that id beforehand would be logged in, too. */
  | 'refuse'

type Row = readonly [
  newSecret: SessionWrite,
  newSession: SessionWrite,
  tooLate: SessionWrite,
  sameId: SessionWrite,
  ownId: SessionWrite,
]

const COLUMN = { 'new secret': 0, 'new session': 1, 'too late': 2, 'same id': 3, 'own id': 4 } as const

// biome-ignore format: the columns are aligned.
const IN_LIVE_SESSION: Record<LoginChange, Row> = {
  //          new secret  new session  too late     same id   own id
  none:      ['change',   'change',    'change',    'change', 'change'],
  login:     ['elevate',  'copy',      'drop late', 'refuse', 'bind'],
  'step-up': ['elevate',  'copy',      'change',    'change', 'change'],
  // Another user inherits the data, but not the handle or the lifetime. If it is too late, the first one still leaves.
  switch:    ['copy',     'copy',      'log out',   'refuse', 'refuse'],
  logout:    ['log out',  'log out',   'log out',   'change', 'change'],
}

/** Without a session, any data starts one. */
const FIRST_WRITE: Row = ['create', 'create', 'drop late', 'create', 'create']
/** The session has ended since it was read, but a login can start a new one. */
const LOGIN_AFTER_END: Row = ['create', 'create', 'drop late', 'refuse', 'refuse']
/** The browser's session could not be read, but a login must still end it. */
const LOGIN_WHILE_AWAY: Row = ['copy', 'copy', 'drop late', 'refuse', 'refuse']
/** No other write may bring a session back, or replace one that could not be read. */
const DROPPED: Row = ['drop', 'drop', 'drop', 'drop', 'drop']

const rowOf = (state: RequestSessionState['name'], change: LoginChange): Row => {
  const hasNewUser = change === 'login' || change === 'switch'
  switch (state) {
    case 'live':
      return IN_LIVE_SESSION[change]
    case 'guest':
    case 'ended':
      return FIRST_WRITE
    case 'displaced':
      return hasNewUser ? LOGIN_AFTER_END : DROPPED
    case 'away':
      return hasNewUser ? LOGIN_WHILE_AWAY : DROPPED
  }
}

export const chooseWrite = (state: RequestSessionState, change: LoginChange, idChange: IdChange): SessionWrite =>
  rowOf(state.name, change)[COLUMN[idChange]]
