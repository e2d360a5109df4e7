/**
 * Implements `formerSessions`, with which an app moves from express-session or @fastify/session to Sojourn's own
 * middleware. It reads the old signed cookie, and adopts that session from the previous store.
 */
import {
  andThen,
  isPlainObject,
  type MaybePromise,
  type RequestHeaders,
  type Session,
  settingsReader,
} from '@sojourn/core/internal'
import { signedIdIn } from '@sojourn/identity'
import type { FormerSessionsOptions } from '../options.generated.js'
import { FORMER_OPTIONS } from '../options.js'
import { getPresentedSession, ignoring } from '../store/store-calls.js'
import { type Adopter, Adoption, type FormerSessions, idleTimeoutOf } from './adoption.js'
import { formerSessionOf } from './former-entry.js'
import { warnOfDefaultTimeout } from './shorter-timeout.js'

const readFormerOptions = settingsReader(FORMER_OPTIONS, 'formerSessions')

/** More than the requests that run at one time. */
const MAX_NOTED_IDS = 4_096

class SignedSessions extends Adoption implements FormerSessions {
  readonly #cookieName: string
  readonly #secrets: readonly (string | Uint8Array)[]
  /** The latest adopted sessions whose cookie ended with the browser. Parallel requests no longer see that in the data. */
  readonly #idsWithoutLifetime = new Set<string>()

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
    return andThen(getPresentedSession(adopter.sessions, id), (found) =>
      found
        ? completeMigration(this.#noteCookie(id, found), adopter)
        : this.take(id, {
            ...adopter,
            dataOf: (legacy) => adopter.dataOf(this.#noteCookie(id, { data: legacy }).data),
          }),
    )
  }

  #noteCookie<S extends { readonly data: object }>(id: string, session: S): S {
    const { idleTimeoutMs, fixedEnd } = formerSessionOf(id, session.data)
    const { cookie } = session.data as { readonly cookie?: unknown }
    const hadNoLifetime = typeof cookie === 'object' && idleTimeoutMs === undefined && fixedEnd === undefined
    const ids = this.#idsWithoutLifetime
    if (hadNoLifetime && ids.add(id).size > MAX_NOTED_IDS) ids.delete(ids.values().next().value!)
    return session
  }

  endsWithBrowser(id: string): boolean {
    return this.#idsWithoutLifetime.has(id)
  }
}

/**
 * Finishes migrating a session that `sojourn import` or a `SojournStore` created. It removes express-session's `cookie`
 * object from the data, and restores the full idle timeout, which an import had cut to the time that was left.
 */
const completeMigration = async (found: Session, { sessions, clock }: Adopter): Promise<Session | undefined> => {
  const former = formerSessionOf(found.id, found.data)
  // An earlier version has imported this session under its key, which is the id from before its login.
  if (former.id !== found.id) return undefined
  const { cookie, ...data } = found.data
  if (!isPlainObject(cookie) || !('originalMaxAge' in cookie)) return found
  const ownTimeout = idleTimeoutOf(former, clock.now())
  if (ownTimeout === undefined) warnOfDefaultTimeout(sessions.lifetimes())
  const idleTimeout = ownTimeout ?? sessions.lifetimes().idleTimeoutMs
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
