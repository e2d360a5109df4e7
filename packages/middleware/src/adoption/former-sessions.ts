/**
 * Implements `formerSessions`, with which an app moves from express-session or @fastify/session to Sojourn's own
 * middleware. It reads the old signed cookie, and adopts that session from the previous store.
 */
import {
  andThen,
  isPlainObject,
  type MaybePromise,
  type Session,
  settingsReader,
  storeIdleTimeoutMs,
} from '@sojourn/core/internal'
import { type RequestHeaders, signedIdIn } from '@sojourn/identity'
import type { FormerSessionsOptions } from '../options.generated.js'
import { FORMER_OPTIONS } from '../options.js'
import { RecentIds } from '../source/recent-ids.js'
import { getSession, ignoring } from '../source/store-calls.js'
import { type Adopter, Adoption, type FormerSessions, idleTimeoutOf } from './adoption.js'
import { formerSessionOf } from './former-entry.js'

const readFormerOptions = settingsReader(FORMER_OPTIONS, 'formerSessions')

/** The sessions of a middleware that signs the id in its cookie, as express-session and @fastify/session do. */
class SignedSessions extends Adoption implements FormerSessions {
  readonly #cookieName: string
  readonly #secrets: readonly (string | Uint8Array)[]
  /** Marks the sessions whose former cookie ended with the browser. Adoption removes that fact from their data. */
  readonly #idsWithoutLifetime = new RecentIds<true>()

  constructor(options: FormerSessionsOptions) {
    const { store, secret, cookie, timeout } = readFormerOptions(options)
    super(store, timeout)
    this.#cookieName = cookie
    this.#secrets = [secret].flat()
  }

  idIn(headers: RequestHeaders): string | undefined {
    return signedIdIn(headers, this.#cookieName, this.#secrets)
  }

  find(id: string, adopter: Adopter): MaybePromise<Session | undefined> {
    const dataOf = (legacy: object) => {
      this.#noteCookie(id, legacy)
      return adopter.dataOf(legacy)
    }
    return andThen(getSession(adopter.sessions, id), (found) => {
      if (found === undefined) return this.take(id, { ...adopter, dataOf })
      this.#noteCookie(id, found.data)
      return completeMigration(found, adopter)
    })
  }

  /** Remembers it if the `cookie` object in a session's data has no lifetime. */
  #noteCookie(id: string, data: { readonly cookie?: unknown }): void {
    const { idleTimeoutMs, fixedEnd } = formerSessionOf(id, data)
    const hasLifetime = idleTimeoutMs !== undefined || fixedEnd !== undefined
    if (typeof data.cookie === 'object' && !hasLifetime) this.#idsWithoutLifetime.set(id, true)
  }

  endsWithBrowser(id: string): boolean {
    return this.#idsWithoutLifetime.get(id) === true
  }
}

/**
 * Finishes migrating a session that `sojourn import` or a `SojournStore` created. It removes express-session's `cookie`
 * object from the data, and restores the full idle timeout, which an import had cut to the time that was left.
 */
const completeMigration = async (found: Session, { sessions, clock }: Adopter): Promise<Session | undefined> => {
  const former = formerSessionOf(found.id, found.data)
  // A stored import can have this session under its key in the previous store. That is the id from
  // before its login, which must not open it.
  if (former.id !== found.id) return undefined
  const { cookie, ...data } = found.data
  if (!isPlainObject(cookie) || !('originalMaxAge' in cookie)) return found
  const idleTimeout = idleTimeoutOf(former, clock.now()) ?? storeIdleTimeoutMs(sessions.lifetimes())
  if (idleTimeout <= 0) return undefined
  const options = { base: found.data, idleTimeout, write: 'local' } as const
  return sessions.replace(found.id, data, options).catch(ignoring('SESSION_NOT_FOUND'))
}

/**
 * Describes the sessions of express-session or @fastify/session, for the option `adoptFrom`. The result counts those
 * that were taken over (`adopted`), and those that could not be (`failed`).
 * @example session({ sessions, adoptFrom: formerSessions({ store: new RedisStore({ client }), secret: 'as before' }) })
 * @throws INVALID_OPTION
 */
export const formerSessions = (options: FormerSessionsOptions): FormerSessions => new SignedSessions(options)
