/**
 * The table of session calls. Clients, servers, budgets and metrics look up each call's parameters, required scope and
 * retry rule here, so a new call is declared in one place (ADR 24).
 */

import { printShortWarning, shortTimeoutWarning } from '../options/duration.js'
import type { Options } from '../options/option-table.js'
import { checkOptions, type OptionTable, optionTable } from '../options/options.js'
import { CALL_OPTIONS } from './call-options.js'
import type { RecentEndsCall } from './recent-ends.js'
import type { SessionApi } from './session.js'
import type { LockCalls } from './session-lock.js'

export type CallName = Exclude<keyof (SessionApi & LockCalls & RecentEndsCall), 'answersWithinMs' | 'now' | 'lifetimes'>

/** The parameters before the options. A `patch` is a merge patch; within one process it can be a function. */
export type Parameter = 'id' | 'handle' | 'subject' | 'data' | 'patch' | 'next' | 'path' | 'by'

interface CallTraits {
  /** The parameters in order. The options follow them. */
  readonly parameters: readonly Parameter[]
  /** The type of its options, if it has any. */
  readonly options?: keyof typeof CALL_OPTIONS
  /** The kind of result. `session?` may be undefined, and a `new session` has a new id. */
  readonly returns: 'session' | 'session?' | 'new session' | 'boolean' | 'number' | 'receipt' | 'ends' | 'list'
  /** `one` if the call concerns one session, `many` if it concerns all sessions or all of one subject (user). */
  readonly about: 'one' | 'many'
  /** True if the call changes sessions. */
  readonly changes: boolean
  /** The scope that a client's access token needs. */
  readonly scope: 'read' | 'write' | 'admin'
  /**
   * Where a client may retry the call after a lost connection:
   * - `freely`: on any server, which executes it again.
   * - `anywhere`: on any server. The original server replays its stored answer, and another one executes it again.
   * - `same server`: only on the server that stored the answer.
   * - `never`: the call depends on the lost connection.
   */
  readonly repeat: 'freely' | 'anywhere' | 'same server' | 'never'
  /** The regions that it may wait for: as many as its option `read` or `write` asks for, `any`, or `none`. */
  readonly waits: 'read' | 'write' | 'any' | 'none'
  /** True if the call ignores the timeout for as long as it makes progress. */
  readonly ignoresTimeout?: boolean
}

export interface CallDeclaration extends Omit<CallTraits, 'options'> {
  readonly name: CallName
  readonly options: OptionTable
}

const READ = {
  returns: 'boolean',
  about: 'one',
  changes: false,
  scope: 'read',
  repeat: 'freely',
  waits: 'none',
} as const
/** Writes must not run twice: an increment would count double, and a login would create two ids. */
const WRITE = { about: 'one', changes: true, scope: 'write', repeat: 'same server', waits: 'write' } as const
/** Ends are idempotent. They ask other regions about unknown sessions, and report which regions have stored the end. */
const END = { ...WRITE, returns: 'receipt', repeat: 'anywhere', waits: 'any' } as const
const LIST = { ...READ, returns: 'list', about: 'many', repeat: 'never' } as const

/**
 * Listing or ending all sessions requires no id, so it needs the scope `admin`. The calls for one subject need only
 * `write`, because a caller with that scope could create a session of the subject and end the others anyway.
 */
const TRAITS: { readonly [name in CallName]: CallTraits } = {
  create: { ...WRITE, parameters: ['data'], options: 'CreateOptions', returns: 'new session' },
  get: { ...READ, parameters: ['id'], options: 'ReadOptions', returns: 'session?', waits: 'read' },
  update: { ...WRITE, parameters: ['id', 'patch'], options: 'UpdateOptions', returns: 'session' },
  replace: { ...WRITE, parameters: ['id', 'next'], options: 'ReplaceOptions', returns: 'session' },
  increment: { ...WRITE, parameters: ['id', 'path', 'by'], options: 'UpdateOptions', returns: 'session' },
  touch: { ...WRITE, parameters: ['id'], options: 'TouchOptions', returns: 'session?', repeat: 'freely' },
  end: { ...END, parameters: ['id'], options: 'EndOptions', returns: 'boolean' },
  elevate: { ...WRITE, parameters: ['id'], options: 'ElevateOptions', returns: 'new session' },
  rotate: { ...WRITE, parameters: ['id'], options: 'RotateOptions', returns: 'new session' },
  sessionsOf: { ...LIST, parameters: ['subject'], scope: 'write' },
  isLive: { ...READ, parameters: ['handle'] },
  endHandle: { ...END, parameters: ['handle'], options: 'EndHandleOptions' },
  endOthers: { ...END, parameters: ['id'], options: 'EndHandleOptions', about: 'many' },
  endSubject: { ...END, parameters: ['subject'], options: 'EndSubjectOptions', about: 'many' },
  sessions: { ...LIST, parameters: [], scope: 'admin' },
  count: { ...READ, parameters: [], returns: 'number', about: 'many' },
  endAll: {
    ...WRITE,
    parameters: [],
    options: 'EndOptions',
    returns: 'number',
    about: 'many',
    scope: 'admin',
    ignoresTimeout: true,
  },
  turn: { ...READ, parameters: ['handle'], options: 'TurnOptions', returns: 'number', scope: 'write' },
  recentEnds: { ...READ, parameters: [], options: 'RecentEndsOptions', returns: 'ends', about: 'many' },
}

export const CALL_NAMES = Object.keys(TRAITS) as readonly CallName[]

/** Lists the fields one by one, so that all declarations share one V8 hidden class. Every call reads one of them. */
const declarationOf = (name: CallName): CallDeclaration => {
  const { parameters, options, returns, about, changes, scope, repeat, waits, ignoresTimeout = false } = TRAITS[name]
  const table = optionTable<Options>(options === undefined ? {} : CALL_OPTIONS[options])
  return { name, parameters, options: table, returns, about, changes, scope, repeat, waits, ignoresTimeout }
}

export const CALLS = Object.fromEntries(CALL_NAMES.map((name) => [name, declarationOf(name)])) as {
  readonly [name in CallName]: CallDeclaration
}

/** Checks the names and values of a call's options. @throws INVALID_OPTION */
export const checkCall = (name: CallName, options: object | undefined): void => {
  const table = CALLS[name].options
  if (options !== undefined) {
    checkOptions(options, table, name)
    // A remote client has already warned its caller.
    if (callerOf(options) === undefined) printShortWarning(shortTimeoutWarning(options))
  } else if (table.required.length > 0) checkOptions({}, table, name)
}

/** An internal option, in which a server notes the client that a call came from. Clients do not send it. */
export const CALLER: unique symbol = Symbol('sojourn.caller')

/** The caller may be any object, and is only compared by identity. */
export const callerOf = (options: object | undefined): object | undefined =>
  (options as { readonly [CALLER]?: object } | undefined)?.[CALLER]

/** An internal option that limits a call about many sessions to one shard, when it is forwarded to another process. */
export const SHARD: unique symbol = Symbol('sojourn.shard')

export const shardOptionOf = (options: object | undefined): number | undefined =>
  (options as { readonly [SHARD]?: number } | undefined)?.[SHARD]

/**
 * An internal option, for calls that one process of a region sends to another without waiting for earlier answers. Once
 * the receiver has refused a call of a batch, it refuses the rest, so that none overtakes the retry.
 */
export const BATCH: unique symbol = Symbol('sojourn.batch')

export const batchOf = (options: object | undefined): string | undefined =>
  (options as { readonly [BATCH]?: string } | undefined)?.[BATCH]
