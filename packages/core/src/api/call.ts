/** One call of the session API as a value. It is built once, and is the only place that finds its key and options. */

import type { IsAssigned } from '../document/lineage.js'
import type { CreateOptions, EndSubjectOptions, ReadOptions, ReplaceOptions } from '../options/options.generated.js'
import type { AtOnce } from './at-once.js'
import { CALL_NAMES, CALLS, type CallDeclaration, type CallName } from './calls.js'
import type { RecentEndsCall } from './recent-ends.js'
import type { SessionApi } from './session.js'
import { hasHandleForm, type SessionKey, sessionKey } from './session-id.js'
import type { LockCalls } from './session-lock.js'

/** The options of all calls. Unchecked until a replica or a client makes the call. */
export type CallOptions = CreateOptions & EndSubjectOptions & ReadOptions & ReplaceOptions

/** A user's id may be an integer, as in the option `subject` of middleware. Other values are left to be checked. */
export const subjectText = <T>(subject: T | number): T | string =>
  Number.isSafeInteger(subject) ? String(subject) : (subject as T)

export class Call {
  readonly declaration: CallDeclaration
  /** The parameters in order, then the options. */
  readonly args: readonly unknown[]
  /** For `replaceNow`. */
  readonly #isAssigned: IsAssigned | undefined
  #key: SessionKey | undefined

  constructor(name: CallName, args: readonly unknown[], isAssigned?: IsAssigned) {
    this.declaration = CALLS[name]
    this.args = this.declaration.takes[0] === 'subject' ? [subjectText(args[0]), ...args.slice(1)] : args
    this.#isAssigned = isAssigned
  }

  get name(): CallName {
    return this.declaration.name
  }

  get options(): CallOptions | undefined {
    return this.args[this.declaration.takes.length] as CallOptions | undefined
  }

  /**
   * The session that the call names; hashed at the first use. Undefined for a new session, for a call about many, and
   * for an invalid argument, which the replica refuses.
   */
  get key(): SessionKey | undefined {
    if (this.#key !== undefined) return this.#key
    const [first] = this.declaration.takes
    const given = this.name === 'create' ? this.options?.id : this.args[0]
    if (typeof given !== 'string' || first === 'subject') return undefined
    if (first !== 'handle') this.#key = sessionKey(given)
    else if (hasHandleForm(given)) this.#key = given
    return this.#key
  }

  /** The user who logs in, or whose sessions are listed or ended. */
  get subject(): string | undefined {
    const { takes, gives } = this.declaration
    if (takes[0] === 'subject') return this.args[0] as string | undefined
    return gives === 'new session' ? this.options?.subject : undefined
  }

  /** The same call with further options. Options that are not an object stay as they are, to be refused. */
  with(more: object): Call {
    const { options, declaration } = this
    if (options !== undefined && (typeof options !== 'object' || options === null)) return this
    const args = [...this.args]
    args[declaration.takes.length] = Object.assign({}, options, more)
    const call = new Call(this.name, args, this.#isAssigned)
    call.#key = this.#key
    return call
  }

  /** Makes the call. */
  on(sessions: SessionApi): unknown {
    return Calls.make(sessions, this)
  }

  /** Makes the call without a promise if the sessions can answer at once. Then it throws instead of rejecting. */
  atOnce(sessions: SessionApi & Partial<AtOnce>): unknown {
    const { name, args, options } = this
    const id = args[0] as string
    if (name === 'get' && sessions.getNow) return sessions.getNow(id, options)
    if (name === 'touch' && sessions.touchNow) return sessions.touchNow(id, options)
    if (name === 'replace' && sessions.replaceNow)
      return sessions.replaceNow(id, args[1] as object, options, this.#isAssigned)
    return this.on(sessions)
  }

  /** The result of a call that fails before it is made: a rejected promise, or a list that throws when it is read. */
  refused(error: unknown): unknown {
    const refuse = () => Promise.reject(error)
    return this.declaration.gives === 'list' ? { [Symbol.asyncIterator]: () => ({ next: refuse }) } : refuse()
  }
}

/** Makes a call. It may answer with a value, or throw. */
export type Perform = (call: Call) => unknown

type Methods = { readonly [name in CallName]: (...args: readonly unknown[]) => unknown }

class Calls {
  static readonly #methods = {} as { -readonly [name in CallName]: Methods[name] }
  readonly #perform: Perform

  constructor(perform: Perform) {
    this.#perform = perform
  }

  #answer(call: Call): unknown {
    try {
      const result = this.#perform(call)
      return call.declaration.gives === 'list' ? result : Promise.resolve(result)
    } catch (error) {
      return call.refused(error)
    }
  }

  /** Passes the call on as it is, unless the sessions have their own method for it. */
  static make(sessions: object, call: Call): unknown {
    const method = (sessions as Methods)[call.name]
    const isPassed = method === Calls.#methods[call.name] && #perform in sessions
    return isPassed ? sessions.#answer(call) : method.apply(sessions, call.args as unknown[])
  }

  static {
    for (const name of CALL_NAMES) {
      const { [name]: value } = {
        [name](this: Calls, ...args: readonly unknown[]) {
          return this.#answer(new Call(name, args))
        },
      }
      Calls.#methods[name] = value!
      Object.defineProperty(Calls.prototype, name, { value, writable: true, configurable: true })
    }
  }
}

/** Passes every call of the session API to one function. Subclasses add `lifetimes`. */
export const SessionCalls = Calls as unknown as new (perform: Perform) => SessionApi & LockCalls & RecentEndsCall
