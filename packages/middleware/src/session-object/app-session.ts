/**
 * The session object that an app sees, such as `request.session`. Its own properties are the session's data, and its
 * methods live on the prototype. This file also handles clashes between the two, such as data named `id` or `flash`.
 */
import { types } from 'node:util'
import type { Duration, SessionKey } from '@sojourn/core'
import {
  type AnyData,
  callAsPromise,
  type Data,
  type FlashMessages,
  isFlashMessages,
  isPlainObject,
  type OnCopy,
  printShortWarning,
  SojournError,
  slotsOf,
  unitWarning,
  type WriteOptions,
} from '@sojourn/core/internal'
import { keepsSessionOpen, type RequestUses } from '../drafts/field-uses.js'
import { appCopy } from '../drafts/plain.js'
import { type Fields, inspecting, ordinaryField, SessionWatcher, UNREAD } from '../drafts/watched-fields.js'
import { withOutageStatus, withStatus } from '../error-status.js'
import type { Lockable } from '../locks/lockable.js'
import type { MiddlewareSettings } from '../options.js'
import { catchingRefusal } from '../request/refusals.js'
import type { OpenSessions } from '../source/store-calls.js'
import { addFlash, flashKinds, methodWithFields, takeFlash } from './flash.js'
import { methodOptions, type ReloadOptions } from './method-options.js'

/** An error-first callback. Without one, a method returns a promise. */
export type Callback = (error?: unknown) => void

/** The members that a session has besides its data. None is enumerable, and a field of the same name hides it. */
export interface SessionMethods {
  /** The secret that opens the session. Once it has been read, the session is stored even if it has no data. */
  readonly id: string
  /** The session's public identifier, as used in lists of devices. Undefined until the session is stored. */
  readonly handle: SessionKey | undefined
  /**
   * Saves now, and waits until a quorum of regions holds the session.
   * @example await session.save({ write: 'majority' })
   * @throws QUORUM_UNMET, after which the changes are stored here and will spread; SESSION_NOT_FOUND if it has ended
   */
  save(options: WriteOptions, callback?: Callback): Promise<void>
  /** Saves now, instead of when the response is sent. */
  save(callback?: Callback): Promise<void>
  /**
   * Reads the session again, from a quorum of regions, and discards unsaved changes.
   * @example await session.reload({ read: 'majority' })
   * @throws QUORUM_UNMET; SESSION_NOT_FOUND if the session has ended, or is not stored yet
   */
  reload(options: ReloadOptions, callback?: Callback): Promise<void>
  reload(callback?: Callback): Promise<void>
  /**
   * Ends the session, and waits until a quorum of regions knows that.
   * @example await session.destroy({ write: 'all' })
   * @throws QUORUM_UNMET, after which the logout is stored here and will spread
   */
  destroy(options: WriteOptions, callback?: Callback): Promise<void>
  /** Ends the session permanently, in all regions. The request continues with an empty session at once, and this object is emptied. */
  destroy(callback?: Callback): Promise<void>
  /**
   * Ends the session and starts a new one, which keeps the listed fields. Login libraries such as Passport call it. It
   * is not needed for a login that the option `subject` detects.
   * @example await session.regenerate(['cart'])
   */
  regenerate(keep: readonly string[], callback?: Callback): Promise<void>
  regenerate(callback?: Callback): Promise<void>
  /**
   * Keeps the session for this long after its last use, for example for "remember me". With `false`, the session has
   * the default idle timeout, and its cookie ends with the browser.
   * @example session.remember(form.rememberMe ? '30 days' : false)
   */
  remember(duration: Duration | false): void
  /**
   * Stores messages for the next page, or returns and removes them. It takes the same arguments as connect-flash.
   * @example
   * session.flash('info', 'Your order is on its way')
   * session.flash('info') // ['Your order is on its way']
   */
  flash(kind: string, message: unknown, ...values: unknown[]): number
  flash<T = string>(kind: string): T[]
  flash<T = string>(): { [kind: string]: T[] }
}

/** The session of a request: its data, to change in place, and {@link SessionMethods}. */
export type AppSession<T extends object = { [key: string]: AnyData }> = T & SessionMethods

/** The per-request state to which a session object delegates its methods. `MiddlewareCarrier` implements it. */
export interface SessionOwner {
  readonly settings: MiddlewareSettings
  readonly sessions: OpenSessions
  readonly request: object
  readonly session: AppSession
  /** The id of the stored session, if there is one. */
  readonly id: string | undefined
  readonly handle: SessionKey | undefined
  /** Undefined while the session store is being opened, because its default is not known yet. */
  readonly idleTimeoutMs: number | undefined
  /** True if the browser deletes the session's cookie when it closes. */
  readonly endsWithBrowser: boolean
  /**
   * Returns the id that the browser will have after this request. If that must be a new one, it is *reserved*: chosen
   * now, and stored by the next save.
   */
  lastingId(): string
  /** True if the value is the session's id. If the last read of the id has reserved it, that is undone. */
  takeBackId(value: unknown): boolean
  /** Renews the session in the background, if that is due. */
  touch(): void
  save(quorum?: WriteOptions, hasCallback?: boolean): Promise<void>
  reload(options?: ReloadOptions): Promise<void>
  lockable(): Lockable
  /** @param keep set by `regenerate`: the names of the fields to carry over to the new session */
  destroy(keep?: readonly string[], quorum?: WriteOptions): Promise<void>
  remember(duration: Duration | false): void
  /** The time at which the session ends even if it is in use, if the app has set one. */
  readonly deadline: number | undefined
  /** Sets that time, in milliseconds since the epoch. */
  endAt(deadline: number): void
}

/**
 * Reports the outcome of a session's method by callback, or else by promise. A rejection that the app ignores does not
 * count as unhandled, because the request's final save tries again and reports the failure.
 */
export const answer = (operation: Promise<void>, callback: Callback | undefined): Promise<void> => {
  // This handler runs before the app's, and adds the HTTP status to the error in place.
  operation.catch(withOutageStatus)
  if (typeof callback === 'function') return operation.then(() => callback(), callback)
  return operation
}

/** The arguments of a method that takes options, a callback, or both. */
type MethodArguments = [options?: object | Callback, callback?: Callback]

const callbackIn = (args: MethodArguments) => args.find((arg): arg is Callback => typeof arg === 'function')

/** Implements `session.destroy`. A wrong option is an error, but must not leave the user logged in. */
const logOut = (owner: SessionOwner, options: unknown): Promise<void> => {
  try {
    return owner.destroy(undefined, methodOptions('destroy', options))
  } catch (error) {
    void answer(owner.destroy(), undefined)
    throw error
  }
}

/**
 * The property that links a session object to its owner. It is no private field, because a proxy of the session would
 * hide that. Its value is a function, because no deep copy enters one.
 */
const OWNER = Symbol('sojourn.owner')

/** The base class of session objects. Its own properties are the data, and adapters add members in subclasses. */
export class BaseSession {
  constructor(owner: SessionOwner) {
    Object.defineProperty(this, OWNER, { value: () => owner, configurable: true })
  }

  /** Returns the owner of a session object, or undefined for a session of other middleware. */
  static ownerOf(session: unknown): SessionOwner | undefined {
    return (session as { readonly [OWNER]?: () => SessionOwner } | null | undefined)?.[OWNER]?.()
  }

  /** Returns the part of the stored data that the app sees. A subclass may hide fields. */
  static visible(data: Data): Data {
    return data
  }

  /** True if a stored field `flash` may have messages of connect-flash, which `session.flash()` then takes over. */
  static readonly adoptsFlash: boolean = false

  /** Returns true if this request uses a library that keeps its messages in the field `flash`. */
  static hasFlashField(_request: object): boolean {
    return false
  }

  /**
   * Returns true if an assigned value came from the getter `key`, as when a logger restores a member that it has
   * hidden. Such a value is not data. For `id`, this also undoes the reservation that reading it has caused.
   */
  static takeBack(owner: SessionOwner, key: string, value: unknown): boolean {
    if (key === 'id') return owner.takeBackId(value)
    if (key === 'handle') return value !== undefined && value === owner.handle
    return key === 'flash' && flashFields.has(value as object)
  }

  get id() {
    return ownerOf(this).lastingId()
  }

  get handle() {
    return ownerOf(this).handle
  }

  get flash() {
    return createFlashMember(this, undefined)
  }

  save(...args: MethodArguments) {
    const callback = callbackIn(args)
    const quorum = methodOptions('save', args[0])
    const saving = callAsPromise(() => ownerOf(this).save(quorum, callback !== undefined))
    return answer(saving, callback && catchingRefusal(callback, () => ownerOf(this).request))
  }

  reload(...args: MethodArguments) {
    const options = methodOptions('reload', args[0])
    const reloading = callAsPromise(() => ownerOf(this).reload(options))
    return answer(reloading, callbackIn(args))
  }

  destroy(...args: MethodArguments) {
    return answer(logOut(ownerOf(this), args[0]), callbackIn(args))
  }

  regenerate(...args: [keep?: readonly string[] | Callback, callback?: Callback]) {
    const hasList = Array.isArray(args[0])
    const keep = hasList ? (args[0] as readonly string[]) : []
    const ending = ownerOf(this).destroy(keep)
    if (!isPlainObject(args[0]) || Object.keys(args[0]).length === 0) return answer(ending, callbackIn(args))
    // As with `destroy`, the mistake does not keep the previous session alive.
    void answer(ending, undefined)
    throw new SojournError(
      'INVALID_OPTION',
      "session.regenerate() takes only the names of fields to keep, as in regenerate(['cart']). For a quorum, use destroy({ write }) or save({ write })",
    )
  }

  remember(duration: Duration | false) {
    ownerOf(this).remember(duration)
    printShortWarning(unitWarning('remember', duration))
  }

  /** Shows the data in `console.log`, which would look behind the proxy. */
  [Symbol.for('nodejs.util.inspect.custom')](): object {
    return inspecting(() => ({ ...this }))
  }
}

export type SessionClass = typeof BaseSession

export const ownerOf = (session: object) => BaseSession.ownerOf(session)!

const hasFlashField = (session: object): boolean =>
  (Object.getPrototypeOf(session).constructor as SessionClass).hasFlashField(ownerOf(session).request)

const setField = (session: object, key: string, value: unknown): void => {
  Object.defineProperty(session, key, ordinaryField(value))
}

/** Maps each `session.flash` proxy (see `methodWithFields`) to the plain object with its fields. */
const flashFields = new WeakMap<object, Fields>()

/** Returns the value of `session.flash`. @param stored messages that connect-flash left in the field `flash` */
const createFlashMember = (session: object, stored: FlashMessages | undefined): unknown => {
  if (hasFlashField(session)) return stored
  const fields = stored ?? {}
  const flash = (kind?: string, ...args: unknown[]) => {
    const { settings, session: current } = ownerOf(session)
    const addMessages = (targetKind: string, values: unknown[]) =>
      addFlash(current, targetKind, values, settings.clock.now(), settings.random)
    if (stored && Object.hasOwn(session, 'flash')) {
      // An app that calls the method no longer uses connect-flash, so convert the stored messages.
      delete (session as Fields).flash
      for (const [targetKind, messages] of Object.entries(stored))
        if (messages.length > 0) addMessages(targetKind, [messages])
    }
    const hasMessage = args[0] !== undefined && args[0] !== null
    if (kind !== undefined) return hasMessage ? addMessages(kind, args) : takeFlash(current, kind)
    const messagesByKind = flashKinds(current).map((name) => [name, takeFlash(current, name)] as const)
    return Object.fromEntries(messagesByKind.filter(([, messages]) => messages.length > 0))
  }
  const member = methodWithFields(flash, fields, () => overrideMember(session, 'flash', fields))
  flashFields.set(member, fields)
  return member
}

/** Stores data in a field that has the name of a member, such as `id`. The field hides the member. */
const overrideMember = (session: object, key: string, value: unknown): void => {
  setField(session, key, flashFields.get(value as object) ?? value)
}

/**
 * Refuses a new field with the name of a member, such as `id`. In a session without that field, the app would get the
 * member instead, so `if (session.id)` would let every visitor pass. Messages in the form of connect-flash are exempt,
 * because the member `flash` also acts as an empty object of those.
 * @param earlier data that is stored already. Its fields stay usable, so that nobody is locked out of their session
 * @throws INVALID_DATA
 */
export const refuseMemberFields = (
  Session: SessionClass,
  { fields }: MiddlewareSettings,
  next: Data,
  ...earlier: readonly (Data | undefined)[]
): void => {
  for (const key of Object.keys(next)) {
    // `withOverridableMembers` has put all members on this prototype.
    if (!Object.hasOwn(Session.prototype, key) || key === 'constructor' || fields.includes(key)) continue
    if ((key === 'flash' && isFlashMessages(next[key])) || earlier.some((data) => data && Object.hasOwn(data, key)))
      continue
    const message = `session.${key} is a member of every session, so a check such as if (session.${key}) would also pass without your field. Rename the field, or give the middleware the option fields: ['${key}']`
    throw withStatus(new SojournError('INVALID_DATA', message, { path: `/${key}` }), 500)
  }
}

/**
 * Returns the setter of a member, such as `id`. An assigned value becomes a field that hides the member, until the
 * member's own value is assigned again. Loggers do both to redact a field, and must neither store the secret id as
 * data, nor fail. So only a save refuses the field ({@link refuseMemberFields}).
 * @param method the member's value, unless that comes from a getter
 */
const memberSetter = (Base: SessionClass, key: string, method: unknown) =>
  function set(this: object, value: unknown): void {
    const owner = BaseSession.ownerOf(this)
    const isHidden = Object.hasOwn(this, key)
    if (owner === undefined) setField(this, key, value)
    // `session.flash ||= {}` and `session.flash = session.flash || {}` both ask for a field.
    else if (flashFields.has(value as object) && !isHidden) overrideMember(this, key, value)
    else if (method ? value === method : Base.takeBack(owner, key, value)) Reflect.deleteProperty(this, key)
    else Object.defineProperty(this, key, { configurable: true, enumerable: true, get: valueGetter(value), set })
  }

const valueGetter = (value: unknown) => () => value

/** Makes assignments to a method's properties throw. In code without "use strict", they would be lost silently. */
const rejectPropertyWrites = (method: object, key: string): object =>
  new Proxy(method, {
    set() {
      const message = `session.${key} is a method, and cannot hold data. Give the middleware the option fields: ['${key}']`
      throw new SojournError('INVALID_DATA', message, { path: `/${key}` })
    },
  })

/**
 * Returns a subclass whose members the app can overwrite with data of the same name.
 * @param fields the names of members to leave out
 */
export const withOverridableMembers = (Base: SessionClass, fields: readonly string[]): SessionClass => {
  class Session extends Base {}
  for (let prototype = Base.prototype; prototype !== Object.prototype; prototype = Object.getPrototypeOf(prototype))
    for (const [key, { get, value }] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      if (Object.hasOwn(Session.prototype, key)) continue
      const method = value && rejectPropertyWrites(value, key)
      const getMember = function (this: object) {
        if (BaseSession.ownerOf(this)) return get ? get.call(this) : method
        // Libraries such as grant look at the methods of the prototype, which is a proxy after `regenerate`. A copy of a
        // session has that prototype, but belongs to no request, and so has no members.
        return this === Session.prototype || types.isProxy(this) ? method : undefined
      }
      const set = memberSetter(Base, key, method)
      // A name in `fields` becomes an ordinary property. Any other member gets a setter that lets data hide it.
      const member = fields.includes(key) ? { value: undefined, writable: true } : { get: getMember, set }
      Object.defineProperty(Session.prototype, key, { ...member, configurable: true })
    }
  return Session
}

/**
 * Creates a session object.
 * @param data the session takes it over, unless it was read from the store
 * @param reused an existing session object to empty and refill
 * @param read given for stored data, which is copied at its first use
 */
export const createAppSession = (
  Session: SessionClass,
  owner: SessionOwner,
  data: Fields,
  reused?: object,
  read?: { readonly onCopy: OnCopy; readonly uses: RequestUses },
): AppSession => {
  const object = (reused ?? new Session(owner)) as Fields
  // A socket's session has no place in the order of requests. Libraries clone it, which they cannot do with a proxy.
  const isPlain = keepsSessionOpen(owner.request)
  const watcher = reused || isPlain ? SessionWatcher.of(object) : new SessionWatcher(object)
  const { fields, session } = watcher ?? { fields: object, session: object }
  if (reused) for (const key of Object.keys(fields)) delete fields[key]
  if (watcher) watcher.source = read && { stored: data as Data, onCopy: read.onCopy }
  // A slot is a top-level field that may not be decoded yet. Behind a proxy, objects stay that way until they are read.
  const slots = slotsOf(data)
  for (const key of Object.keys(slots)) {
    const slot = slots[key]
    const isLazy = read && watcher && typeof slot === 'object' && slot !== null
    if (key in Session.prototype) {
      const value = read ? appCopy(data[key], read.onCopy) : slot
      inspecting(() => setMemberField(Session, owner, session, key, value))
    } else if (isLazy) fields[key] = UNREAD
    else fields[key] = read && !watcher ? appCopy(data[key], read.onCopy) : slot
  }
  if (read) watcher?.reportTo(read.uses)
  return session as unknown as AppSession
}

/** Puts a stored field into a session object that has a member of the same name. */
const setMemberField = (Session: SessionClass, owner: SessionOwner, session: object, key: string, value: unknown) => {
  const isDeclared = owner.settings.fields.includes(key)
  if (
    key === 'flash' &&
    Session.adoptsFlash &&
    isFlashMessages(value) &&
    !isDeclared &&
    !keepsSessionOpen(owner.request)
  )
    defineFlashAccessor(session, value)
  else if (key in Object.prototype || isDeclared) setField(session, key, value)
  else overrideMember(session, key, value)
}

/** Puts connect-flash's messages behind a getter, because only a read shows whether the app still uses that library. */
const defineFlashAccessor = (session: object, messages: FlashMessages): void => {
  Object.defineProperty(session, 'flash', {
    configurable: true,
    enumerable: true,
    get: () => createFlashMember(session, messages),
    set: (value) => overrideMember(session, 'flash', value),
  })
}
