/**
 * Represents one call of the session API as a value, with its name, arguments and options. Routers, clients and
 * wrappers handle all calls with one function instead of implementing every method.
 */

import { type MaybePromise, rejection } from '../base/task.js'
import type { MergeLogCall } from '../crdt/record/merge-log.js'
import { hasHandleForm, type SessionKey, sessionKey } from '../crdt/record/session-id.js'
import { addContext, type CallContext, contextOf } from './call-context.js'
import { CALL_NAMES, CALLS, type CallDeclaration, type CallName } from './calls.js'
import type {
  CreateOptions,
  ElevateOptions,
  EndSubjectOptions,
  ReadOptions,
  ReplaceOptions,
  TouchOptions,
} from './options.generated.js'
import type { DeadIdCall } from './presented-id.js'
import type { RecentEndsCall } from './recent-ends.js'
import type { ReplacedIdCall } from './replaced-id.js'
import type { RequestCalls } from './request-calls.js'
import type { AnyData, Session, SessionApi } from './session.js'
import type { LockCalls } from './session-lock.js'

/** The options of all calls. They are not validated until a replica or a client executes the call. */
export type CallOptions = CreateOptions &
  EndSubjectOptions &
  ReadOptions &
  ReplaceOptions &
  Pick<ElevateOptions, 'rebind'>

/** Converts an integer user id to a string, as middleware's `subject` does. Other values are validated later. */
export const subjectText = <T>(subject: T | number): T | string =>
  Number.isSafeInteger(subject) ? String(subject) : (subject as T)

/** Returns a call's arguments with the subject as a string, which is the only form that routers and protocols know. */
const withSubjectText = (
  { name, parameters, returns }: CallDeclaration,
  args: readonly unknown[],
): readonly unknown[] => {
  if (parameters[0] === 'subject') return [subjectText(args[0]), ...args.slice(1)]
  if (returns !== 'new session' && name !== 'endHandle') return args
  const options = args[parameters.length] as CallOptions | undefined
  if (typeof options?.subject !== 'number') return args
  return args.with(parameters.length, { ...options, subject: subjectText(options.subject) })
}

export class Call {
  readonly declaration: CallDeclaration
  /** The parameters in order, then the options. */
  readonly args: readonly unknown[]
  #key: SessionKey | undefined

  constructor(name: CallName, args: readonly unknown[]) {
    this.declaration = CALLS[name]
    this.args = withSubjectText(this.declaration, args)
  }

  get name(): CallName {
    return this.declaration.name
  }

  get options(): CallOptions | undefined {
    return this.args[this.declaration.parameters.length] as CallOptions | undefined
  }

  get context(): CallContext {
    return contextOf(this.options)
  }

  /**
   * The key of the call's session, hashed on first access. Undefined for a new session without an id, for a call about
   * many sessions, and for an invalid argument, which the replica refuses.
   */
  get key(): SessionKey | undefined {
    if (this.#key !== undefined) return this.#key
    const [firstParameter] = this.declaration.parameters
    const idOrHandle = this.name === 'create' ? this.options?.id : this.args[0]
    if (typeof idOrHandle !== 'string' || firstParameter === 'subject') return undefined
    if (firstParameter !== 'handle') this.#key = sessionKey(idOrHandle)
    else if (hasHandleForm(idOrHandle)) this.#key = idOrHandle
    return this.#key
  }

  /** The id of the user who logs in, or whose sessions are listed or ended. */
  get subject(): string | undefined {
    const { parameters, returns } = this.declaration
    if (parameters[0] === 'subject') return this.args[0] as string | undefined
    return returns === 'new session' ? (this.options?.subject as string | undefined) : undefined
  }

  /** Returns a copy with more options or context. If the options are not an object, returns this call, which then fails. */
  with(extraOptions: object | undefined, extraContext?: CallContext): Call {
    const { options, declaration } = this
    if (options !== undefined && (typeof options !== 'object' || options === null)) return this
    const args = [...this.args]
    const newOptions = Object.assign({}, options, extraOptions)
    args[declaration.parameters.length] = extraContext ? addContext(newOptions, extraContext) : newOptions
    const call = new Call(this.name, args)
    call.#key = this.#key
    return call
  }

  /** Returns a copy with more context. */
  withContext(extraContext: CallContext): Call {
    return this.with(undefined, extraContext)
  }

  /** Executes the call on `sessions`. */
  on(sessions: SessionApi): unknown {
    return ForwardingCalls.execute(sessions, this)
  }

  /** Returns the result of a call that fails before it starts: a rejected promise, or a list that throws when read. */
  refused(error: unknown): unknown {
    const refuse = () => rejection(error)
    return this.declaration.returns === 'list' ? { [Symbol.asyncIterator]: () => ({ next: refuse }) } : refuse()
  }
}

/**
 * Variants of `get`, `touch` and `replace` that an implementation of the session API may offer to adapters.
 * They return a value instead of a promise if the answer is in memory, and then throw instead of rejecting. Adapters
 * use them to avoid the cost of promises on every request.
 * @internal
 */
export interface SyncSessionCalls {
  getNow<T extends object = AnyData>(id: string, options?: ReadOptions): MaybePromise<Session<T> | undefined>
  touchNow<T extends object = AnyData>(id: string, options?: TouchOptions): MaybePromise<Session<T> | undefined>
  replaceNow<T extends object = AnyData>(id: string, next: T, options?: ReplaceOptions): MaybePromise<Session<T>>
}

/** Executes a call. It may return a value or a promise, and may throw. */
export type PerformCall = (call: Call) => unknown

type CallMethods = { readonly [name in CallName]: (...args: readonly unknown[]) => unknown }

/** The implementation of {@link SessionCalls}: each method wraps its arguments in a `Call`, and passes it on. */
class ForwardingCalls {
  static readonly #methods = {} as { -readonly [name in CallName]: CallMethods[name] }
  readonly #perform: PerformCall

  constructor(perform: PerformCall) {
    this.#perform = perform
  }

  #dispatch(call: Call): unknown {
    try {
      const result = this.#perform(call)
      return call.declaration.returns === 'list' || call.declaration.standsFor ? result : Promise.resolve(result)
    } catch (error) {
      return call.refused(error)
    }
  }

  /** Executes a call, reusing the `Call` object unless `sessions` has overridden the method. */
  static execute(sessions: object, call: Call): unknown {
    const method = (sessions as CallMethods)[call.name]
    const isInherited = method === ForwardingCalls.#methods[call.name] && #perform in sessions
    return isInherited ? sessions.#dispatch(call) : method.apply(sessions, call.args as unknown[])
  }

  static {
    // Generates one method for each call. The object literal gives the function its name, for stack traces.
    for (const name of CALL_NAMES) {
      const { [name]: value } = {
        [name](this: ForwardingCalls, ...args: readonly unknown[]) {
          return this.#dispatch(new Call(name, args))
        },
      }
      ForwardingCalls.#methods[name] = value!
      Object.defineProperty(ForwardingCalls.prototype, name, { value, writable: true, configurable: true })
    }
  }
}

/** A base class that forwards every method of the session API to one function. Subclasses add `lifetimes` and `now`. */
export const SessionCalls = ForwardingCalls as unknown as new <D extends object = AnyData>(
  perform: PerformCall,
) => SessionApi<D> & LockCalls & RecentEndsCall & DeadIdCall & ReplacedIdCall & MergeLogCall & RequestCalls
