/** Declares and validates the options of `SojournStore`, `store.lock` and `store.follow`, with hints for mistakes. */

import {
  type AnyData,
  DURATION_RULE,
  FUNCTION_RULE,
  type InputOf,
  option,
  optional,
  optionError,
  portRule,
  refuseOption,
  required,
  type SessionApi,
  settingsReader,
  systemClock,
  systemRandom,
  textRule,
  typedOption,
} from '@sojourn/core/internal'
import type { SyncedStore } from '../adoption/previous-store.js'
import { checkLogins } from '../logins/logins.js'
import { DATA_OPTIONS, LEGACY_STORE_RULE, LOCK_TIMEOUT, MIDDLEWARE_OPTIONS } from '../options.js'
import { SESSIONS_RULE, SessionsSource } from '../source/opening.js'
import { limitPatience } from './patience.js'
import type { SaveFailure } from './save-failure.js'
import { storeFormat } from './snapshot.js'
import { type StoreSource, StoreSync } from './store-sync.js'
import { Warnings } from './warnings.js'

export type { FollowOptions, LockOptions, SojournStoreOptions } from './options.generated.js'

const MIN_TIMEOUT_MS = 5_000
/**
 * The store's default timeout is this much longer than the timeout of its region or client. Theirs then expires first,
 * and the app gets their more precise error.
 */
const MARGIN_MS = 1_000
/** How long a call waits while the region or client is still being opened. */
const OPENING_TIMEOUT_MS = 60_000

const USAGE = 'new SojournStore({ sessions: () => openRegion({ … }) })'

export const STORE_OPTIONS = {
  sessions: required(
    SESSIONS_RULE,
    'An open region or a client, a promise of it, or a function that opens it at the first request. The store does not close it',
  ),
  ...DATA_OPTIONS,
  onSaveError: optional(
    typedOption<(failure: SaveFailure) => void>('(failure: SaveFailure) => void', FUNCTION_RULE),
    'Called with `{ handle, error }` when a save or a renewal fails. The response may have begun by then',
    'none',
  ),
  adoptFrom: optional(
    LEGACY_STORE_RULE,
    'The previous store. Sessions that only it has are taken over when they are used. Only `clear` changes it',
    'none',
  ),
  adoptTimeout: option(DURATION_RULE, '2s', 'How long a request waits for `syncWith` or `adoptFrom` before it fails'),
  timeout: optional(
    DURATION_RULE,
    'A call that takes longer fails with `TIMEOUT`',
    `${MIN_TIMEOUT_MS / 1_000}s, or a second more than \`sessions.answersWithinMs\` if that is longer; ${OPENING_TIMEOUT_MS / 1_000}s while \`sessions\` opens`,
  ),
  clock: { ...MIDDLEWARE_OPTIONS.clock, about: 'Time and timers' },
  syncWith: optional(
    typedOption<SyncedStore>('SyncedStore', portRule('get', 'set', 'destroy')),
    'The previous store of express-session. It is kept current, so that old instances can run beside this one',
    'none',
  ),
}

export const LOCK_OPTIONS = {
  when: optional(
    typedOption<(request: AnyData) => boolean>('(request: AnyData) => boolean', FUNCTION_RULE),
    'Returns true for the requests that lock their session',
    'all',
  ),
  timeout: LOCK_TIMEOUT,
}

export const readLockOptions = settingsReader(LOCK_OPTIONS, 'store.lock')

export const FOLLOW_OPTIONS = {
  cookie: option(
    textRule('a name of 1 to 64 letters, digits, dots, hyphens and underscores', (name) => /^[\w.-]{1,64}$/.test(name)),
    'sojourn.follow',
    'The name of the cookie with the position of the last write',
  ),
}

export const readFollowOptions = settingsReader(FOLLOW_OPTIONS, 'store.follow')

const LIFETIME_HINT = "The middleware's cookie.maxAge says how long a session lives"
const MIDDLEWARE_HINT = 'It is an option of the middleware'
const SESSIONS_HINT = 'Give `sessions`, which connect or openRegion opens'

const readStoreOptions = settingsReader(STORE_OPTIONS, 'SojournStore', {
  lock: 'Wrap the middleware of express-session: app.use(store.lock(session({ store, … })))',
  follow: 'Wrap the middleware of express-session: app.use(store.follow(session({ store, … })))',
  ttl: LIFETIME_HINT,
  maxAge: LIFETIME_HINT,
  cookie: MIDDLEWARE_HINT,
  secret: MIDDLEWARE_HINT,
  client: SESSIONS_HINT,
  session: SESSIONS_HINT,
  replica: 'Give it as `sessions`',
})

const defaultTimeoutMs = (sessions: SessionApi | undefined): number =>
  sessions ? Math.max(MIN_TIMEOUT_MS, (sessions.answersWithinMs ?? 0) + MARGIN_MS) : OPENING_TIMEOUT_MS

/** Validates the options of `SojournStore`. @throws INVALID_OPTION; INVALID_DATA for an invalid counter pointer */
export const checkStoreOptions = (options: InputOf<typeof STORE_OPTIONS>, isOfMiddleware: boolean) => {
  if (typeof options !== 'object' || options === null || Array.isArray(options))
    throw optionError('sessions', `SojournStore needs the option sessions: ${USAGE}`)
  // A common mistake is `new SojournStore(region)`: the argument would be a valid value of the option `sessions`.
  const isValueOfSessions = SESSIONS_RULE.takes(options, 'options', 'SojournStore')
  if (isValueOfSessions)
    throw optionError('sessions', `SojournStore got the region itself, or a promise. Give it as sessions: ${USAGE}`)
  const { sessions, syncWith, timeout, clock = systemClock, ...settings } = readStoreOptions(options)
  checkLogins(settings)
  if (syncWith && settings.adoptFrom)
    refuseOption('adoptFrom', 'is not needed with syncWith, which also adopts sessions. Remove it')
  const opened = SessionsSource.of(sessions)
  opened.declareSubject(settings.subject !== undefined)
  const limited = limitPatience(opened, timeout)
  const sync = syncWith && new StoreSync(limited, syncWith, { ...settings, clock })
  const source: StoreSource = sync ?? limited
  const timeoutMs = () => timeout ?? defaultTimeoutMs(source.store)
  return {
    ...settings,
    source,
    sync,
    timeoutMs,
    clock,
    random: systemRandom,
    warnings: new Warnings(),
    isOfMiddleware,
    format: storeFormat(!isOfMiddleware),
  }
}

export type StoreSettings = ReturnType<typeof checkStoreOptions>
