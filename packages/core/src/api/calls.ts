/** Declares each call of the session API once. Clients, servers, budgets and metrics look up its properties here. */

import { shortTimeout, warnOfShort } from '../options/duration.js'
import type { Options } from '../options/option-table.js'
import { checkOptions, type OptionTable, optionTable } from '../options/options.js'
import { CALL_OPTIONS } from './call-options.js'
import type { RecentEndsCall } from './recent-ends.js'
import type { SessionApi } from './session.js'
import type { LockCalls } from './session-lock.js'

export type CallName = Exclude<keyof (SessionApi & LockCalls & RecentEndsCall), 'answersWithinMs' | 'now' | 'lifetimes'>

/** The parameters before the options. A `patch` is a merge patch; within one process it can be a function. */
export type Parameter = 'id' | 'handle' | 'subject' | 'data' | 'patch' | 'next' | 'path' | 'by'

interface Declared {
  /** In order, followed by the options. */
  readonly takes: readonly Parameter[]
  /** The type of its options, if it has any. */
  readonly options?: keyof typeof CALL_OPTIONS
  /** `session?` may be undefined. A `new session` comes with a new id. */
  readonly gives: 'session' | 'session?' | 'new session' | 'boolean' | 'number' | 'receipt' | 'ends' | 'list'
  /** `one`: one session. `many`: all sessions, or those of a subject. */
  readonly about: 'one' | 'many'
  readonly changes: boolean
  /** The scope that a token needs. */
  readonly scope: 'read' | 'write' | 'admin'
  /**
   * The repetition after a lost connection. `freely`: on any server, which does it again. `anywhere`: on any server, and the
   * first one repeats its answer. `same server`: only there, where the answer is kept. `never`: it belongs to the lost connection.
   */
  readonly repeat: 'freely' | 'anywhere' | 'same server' | 'never'
  /** The regions that it may wait for: as many as its option `read` or `write` asks for, `any`, or `none`. */
  readonly waits: 'read' | 'write' | 'any' | 'none'
  /** Runs for as long as it makes progress, whatever the timeout. */
  readonly lasts?: boolean
}

export interface CallDeclaration extends Omit<Declared, 'options'> {
  readonly name: CallName
  readonly options: OptionTable
}

const READ = { gives: 'boolean', about: 'one', changes: false, scope: 'read', repeat: 'freely', waits: 'none' } as const
/** Repeated, an increment would count twice, and a login would make two new ids. */
const WRITE = { about: 'one', changes: true, scope: 'write', repeat: 'same server', waits: 'write' } as const
/** Ending a session twice does no harm. An end asks other regions about unknown sessions, and reports which regions hold it. */
const END = { ...WRITE, gives: 'receipt', repeat: 'anywhere', waits: 'any' } as const
const LIST = { ...READ, gives: 'list', about: 'many', repeat: 'never' } as const

/**
 * Listing or ending all sessions takes no id, so it needs the scope `admin`. Those of one subject need `write`: with it, a caller could as well
 * create a session of the subject and end the others.
 */
const DECLARED: { readonly [name in CallName]: Declared } = {
  create: { ...WRITE, takes: ['data'], options: 'CreateOptions', gives: 'new session' },
  get: { ...READ, takes: ['id'], options: 'ReadOptions', gives: 'session?', waits: 'read' },
  update: { ...WRITE, takes: ['id', 'patch'], options: 'UpdateOptions', gives: 'session' },
  replace: { ...WRITE, takes: ['id', 'next'], options: 'ReplaceOptions', gives: 'session' },
  increment: { ...WRITE, takes: ['id', 'path', 'by'], options: 'UpdateOptions', gives: 'session' },
  touch: { ...WRITE, takes: ['id'], options: 'TouchOptions', gives: 'session?', repeat: 'freely' },
  end: { ...END, takes: ['id'], options: 'EndOptions', gives: 'boolean' },
  elevate: { ...WRITE, takes: ['id'], options: 'ElevateOptions', gives: 'new session' },
  rotate: { ...WRITE, takes: ['id'], options: 'RotateOptions', gives: 'new session' },
  sessionsOf: { ...LIST, takes: ['subject'], scope: 'write' },
  isLive: { ...READ, takes: ['handle'] },
  endHandle: { ...END, takes: ['handle'], options: 'EndHandleOptions' },
  endOthers: { ...END, takes: ['id'], options: 'EndHandleOptions', about: 'many' },
  endSubject: { ...END, takes: ['subject'], options: 'EndSubjectOptions', about: 'many' },
  sessions: { ...LIST, takes: [], scope: 'admin' },
  count: { ...READ, takes: [], gives: 'number', about: 'many' },
  endAll: { ...WRITE, takes: [], options: 'EndOptions', gives: 'number', about: 'many', scope: 'admin', lasts: true },
  turn: { ...READ, takes: ['handle'], options: 'TurnOptions', gives: 'number', scope: 'write' },
  recentEnds: { ...READ, takes: [], options: 'RecentEndsOptions', gives: 'ends', about: 'many' },
}

export const CALL_NAMES = Object.keys(DECLARED) as readonly CallName[]

/** Gives all records one shape, because every call reads one. */
const callOf = (name: CallName): CallDeclaration => {
  const { takes, options, gives, about, changes, scope, repeat, waits, lasts = false } = DECLARED[name]
  const table = optionTable<Options>(options === undefined ? {} : CALL_OPTIONS[options])
  return { name, takes, options: table, gives, about, changes, scope, repeat, waits, lasts }
}

export const CALLS = Object.fromEntries(CALL_NAMES.map((name) => [name, callOf(name)])) as {
  readonly [name in CallName]: CallDeclaration
}

/**
 * Checks the names and values of a call's options.
 * @throws INVALID_OPTION
 */
export const checkCall = (name: CallName, options: object | undefined): void => {
  const table = CALLS[name].options
  if (options !== undefined) {
    checkOptions(options, table, name)
    // A client has warned its caller already.
    if (callerOf(options) === undefined) warnOfShort(shortTimeout(options))
  } else if (table.required.length > 0) checkOptions({}, table, name)
}

/** The option that identifies the client of a call. Only for servers; clients do not send it. */
export const CALLER: unique symbol = Symbol('sojourn.caller')

/** The value may be any object. It is compared, never read. */
export interface CalledFor {
  readonly [CALLER]?: object
}

/** The client of a call, if it is marked. */
export const callerOf = (options: object | undefined): object | undefined =>
  (options as CalledFor | undefined)?.[CALLER]

/** The option that names the shard for which another process ends many sessions. Not for applications. */
export const SHARD: unique symbol = Symbol('sojourn.shard')

export const shardIn = (options: object | undefined): number | undefined =>
  (options as { readonly [SHARD]?: number } | undefined)?.[SHARD]
