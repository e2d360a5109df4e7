/** The session object that an application reads and changes. */
import type { Duration, SessionKey } from '@sojourn/core'
import { type AnyData, warnOnce } from '@sojourn/core/internal'

/** As Node.js calls it; without one, the method returns a promise. */
export type Callback = (error?: unknown) => void

/** The members of a session beside its data. None is enumerable. */
export interface SessionMethods {
  /** The secret that opens the session. Undefined until it is stored. */
  readonly id: string | undefined
  /** The public name of the session, as in lists of devices. Undefined until it is stored. */
  readonly handle: SessionKey | undefined
  /** Saves now, instead of when the response is sent. */
  save(callback?: Callback): Promise<void>
  /** Ends the session in all regions, for good. The request goes on with an empty one. */
  destroy(callback?: Callback): Promise<void>
  /**
   * Does the same, and keeps some fields. Login libraries such as Passport call it. A login through the option `subject`
   * needs no call.
   * @example await session.regenerate(['cart'])
   */
  regenerate(keep: readonly string[], callback?: Callback): Promise<void>
  regenerate(callback?: Callback): Promise<void>
  /**
   * Keeps the session for this long after its last use, such as for "remember me".
   * @example session.remember('30 days')
   */
  remember(duration: Duration): void
  /**
   * Keeps a message for the next page, or returns those of a kind and removes them.
   * @example
   * session.flash('info', 'Your order is on its way')
   * session.flash('info') // ['Your order is on its way']
   */
  flash(kind: string, message: string): void
  flash(kind: string): string[]
}

/** The session of a request: its data, to change in place, and {@link SessionMethods}. */
export type AppSession<T extends object = { [key: string]: AnyData }> = T & SessionMethods

/** The part of a request that its session object calls. */
export interface SessionOwner {
  readonly id: string | undefined
  readonly handle: SessionKey | undefined
  save(): Promise<void>
  /** @param keep the names of fields that the new session has, too */
  destroy(keep?: readonly string[]): Promise<void>
  remember(duration: Duration): void
  flash(kind: string, message?: string): string[] | undefined
}

const answer = (work: Promise<void>, callback: Callback | undefined): Promise<void> => {
  if (typeof callback !== 'function') return work
  return work.then(() => callback(), callback)
}

/** Its own fields are the data. */
class Held {
  readonly #owner: SessionOwner

  constructor(owner: SessionOwner) {
    this.#owner = owner
  }

  get id() {
    return this.#owner.id
  }

  get handle() {
    return this.#owner.handle
  }

  save(callback?: Callback) {
    return answer(this.#owner.save(), callback)
  }

  destroy(callback?: Callback) {
    return answer(this.#owner.destroy(), callback)
  }

  regenerate(...args: [keep?: readonly string[] | Callback, callback?: Callback]) {
    const [keep = [], callback] = Array.isArray(args[0]) ? args : [[], args[0]]
    return answer(this.#owner.destroy(keep as readonly string[]), callback as Callback | undefined)
  }

  remember(duration: Duration) {
    this.#owner.remember(duration)
  }

  flash(kind: string, message?: string) {
    return this.#owner.flash(kind, message)
  }
}

// connect-flash adds its messages to `session.flash`, if there is one. They must not reach other sessions.
for (const method of ['save', 'destroy', 'regenerate', 'remember', 'flash'] as const)
  Object.freeze(Held.prototype[method])

// It first assigns the method to itself, which is the only sign that its messages will be lost.
const { flash } = Held.prototype
Object.defineProperty(Held.prototype, 'flash', {
  get: () => flash,
  set(value: unknown) {
    if (value !== flash) return setField(this, 'flash', value)
    warnOnce(
      'SOJOURN_CONNECT_FLASH',
      'the messages of connect-flash are lost. Replace it: req.flash = (...message) => req.session.flash(...message)',
    )
  },
})

const setField = (session: object, key: string, value: unknown): void => {
  Object.defineProperty(session, key, { value, configurable: true, enumerable: true, writable: true })
}

/** @param data belongs to the session from now on */
export const appSession = (owner: SessionOwner, data: Record<string, unknown>): AppSession => {
  const session = new Held(owner)
  for (const key of Object.keys(data)) {
    // Data that another program wrote may have the name of a method.
    if (key in session) setField(session, key, data[key])
    else (session as unknown as Record<string, unknown>)[key] = data[key]
  }
  return session as unknown as AppSession
}
