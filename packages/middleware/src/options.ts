/** Declares and validates the options of the session middleware, which the adapters of all frameworks share. */
import { types } from 'node:util'
import {
  type AnyData,
  type Clock,
  DURATION_OR_ZERO_RULE,
  DURATION_RULE,
  FLAG_RULE,
  FUNCTION_RULE,
  type InputOf,
  isPlainObject,
  limit,
  listRule,
  option,
  optional,
  pointersRule,
  portRule,
  type Random,
  refuseOption,
  required,
  secretOption,
  settingsReader,
  systemClock,
  systemRandom,
  textRule,
  tryOrUndefined,
  typedOption,
  wholeNumberRule,
} from '@sojourn/core/internal'
import { ORIGIN_OPTIONS, type SessionCookie, type SessionCookieOptions, sessionCookie } from '@sojourn/identity'
import type { FormerSessions } from './adoption/adoption.js'
import type { LegacyStore } from './adoption/previous-store.js'
import { type DeviceTexts, TEXTS } from './devices/page.js'
import { type AuthOf, checkLogins, type SubjectOf } from './logins/logins.js'
import type { UntypedMiddlewareOptions } from './options.generated.js'
import type { DropReason } from './request/drops.js'
import { SESSIONS_RULE } from './source/opening.js'

export type { KeyValueOptions } from './options.generated.js'

/** The data that `subject` and `auth` receive. Without a declared type, it may have any field. */
type DataOf<T> = string extends keyof T ? AnyData : T

/**
 * The options of the session middleware. `T` is the type of the session's data, which `subject` and `auth` receive.
 * @example const options: MiddlewareOptions<{ user?: string }> = { sessions, subject: (session) => session.user }
 */
export interface MiddlewareOptions<T extends object = AnyData> extends UntypedMiddlewareOptions {
  readonly subject?: ((session: DataOf<T>) => ReturnType<SubjectOf>) | undefined
  readonly auth?: ((session: DataOf<T>) => ReturnType<AuthOf>) | undefined
}

/** The options that decide how a session's data merges, and which user it belongs to. */
export const DATA_OPTIONS = {
  counters: option(pointersRule('/views'), [], 'JSON pointers of integers whose concurrent increments add up'),
  atomic: option(
    pointersRule('/user', true),
    [],
    "JSON pointers of objects and arrays that are one value; `''` for the whole session. Added to those of `sessions`",
  ),
  merge: option(
    pointersRule('/cart', true),
    [],
    'JSON pointers of arrays and objects that merge even when they are assigned. Added to those of `sessions`',
  ),
  subject: optional(
    typedOption<SubjectOf>('SubjectOf', FUNCTION_RULE),
    "Returns the user's id from the session's data, such as `(session) => session.passport?.user`. Of an object, its `id` or `_id` counts. `sessionsOf`, `endSubject` and `endOthers` need it",
    'none',
  ),
  auth: optional(
    typedOption<AuthOf>('AuthOf', FUNCTION_RULE),
    "Returns the claims of the login's ID token, such as `(session) => session.claims`. Back-channel logouts of one device need it",
    'none',
  ),
  onDropped: optional(
    typedOption<(reason: DropReason) => void>(
      // The type of a method, so that a listener that names fewer reasons still compiles.
      "{ 0(reason: 'ended' | 'away' | 'displaced' | 'late'): void }[0]",
      FUNCTION_RULE,
    ),
    'Called when the changes of an answered request are dropped, to count them. Each reason is logged once. An edit that loses to another request is a `conflict` instead',
    'none',
  ),
}

export const LOCK_TIMEOUT = option(
  DURATION_RULE,
  '10s',
  'How long a request waits for the lock before it fails with status 503',
)

/** Selects all requests, none, or those for which a function says so. */
const REQUESTS_RULE = typedOption<boolean | ((request: AnyData) => boolean)>(
  'boolean | ((request: AnyData) => boolean)',
  {
    allowed: 'true, false, or a function of the request',
    takes: (value) => typeof value === 'boolean' || typeof value === 'function',
  },
)

const COOKIE_METHODS = ['serializeAll', 'clearAll', 'readAll'] as const

export const MIDDLEWARE_OPTIONS = {
  sessions: required(
    SESSIONS_RULE,
    'An open region or a client, a promise of it, or a function that opens it at the first request',
  ),
  cookie: option(
    typedOption<SessionCookieOptions | SessionCookie>('SessionCookieOptions | SessionCookie', {
      isSecret: true,
      allowed: "options of sessionCookie, such as { url: 'https://shop.example' }",
      takes: (value) => typeof value === 'object' && value !== null,
    }),
    {},
    'The options of `sessionCookie`, or its result',
  ),
  signed: optional(
    FLAG_RULE,
    "Sign the cookie with the region's `cookieKeys`, which follow from its `secret`. With `false`, a client, or a region in production, starts without a key. With `true`, none does",
    'if the region has a `secret`, and `cookie` has no keys',
  ),
  ...DATA_OPTIONS,
  lock: option(
    REQUESTS_RULE,
    false,
    'Requests of one session run one at a time within the region: all, or those for which a function returns true',
  ),
  lockTimeout: LOCK_TIMEOUT,
  fields: option(
    listRule(textRule('the name of a field'), { allowed: "an array of names, such as ['flash']" }),
    [],
    "The app's fields that are named like a member of the session, such as `flash`. They replace the member",
  ),
  origins: {
    ...ORIGIN_OPTIONS.origins,
    about:
      'Origins whose pages may log in, or write with the cookie, such as `https://*.shop.example` or `capacitor://localhost`. Without `cookie.url`, list the app, too. Others are refused (CSRF)',
    otherwise: 'the app itself',
  },
  checkOrigin: option(
    REQUESTS_RULE,
    true,
    'Refuse logins and writes from other origins (CSRF): all, or except those for which a function returns false, such as the callback of a SAML login',
  ),
  cacheControl: option(
    typedOption<string | false>('string | false', {
      allowed: "the value of a Cache-Control header, such as 'private, no-store', or false",
      takes: (value) => value === false || (typeof value === 'string' && /^[ -~]+$/.test(value)),
    }),
    'private',
    "The `Cache-Control` of a user's response, if the app has set none. It is always made private. `false` changes only responses that set the cookie",
  ),
  adoptFrom: optional(
    typedOption<FormerSessions>('FormerSessions', {
      ...portRule('idIn', 'find'),
      allowed: 'the result of formerSessions({ store, secret })',
    }),
    'Sessions of express-session or @fastify/session, which are taken over when they are used',
    'none',
  ),
  follow: optional(
    FLAG_RULE,
    'Give browsers a second cookie with the position of their last write, so that their changes need not wait for the linked regions',
    'true, except in a region without peers',
  ),
  guestsWhenAway: option(
    FLAG_RULE,
    false,
    'While no session can be read, treat users as anonymous visitors, and save nothing. Otherwise, their requests fail with status 503',
  ),
  clock: optional(
    typedOption<Clock>('Clock', { ...portRule('now', 'after'), allowed: 'a Clock (a type of sojourn)' }),
    'Time',
    "the system's",
  ),
  random: optional(
    typedOption<Random>('Random', { ...portRule('bytes'), allowed: 'a Random (a type of sojourn)' }),
    'Entropy',
    "the system's",
  ),
}

const isSecret = (value: unknown): boolean =>
  (typeof value === 'string' || types.isUint8Array(value)) && value.length > 0

export const LEGACY_STORE_RULE = typedOption<LegacyStore>('LegacyStore', {
  ...portRule('get'),
  allowed: 'a session store with the function get',
})

export const FORMER_OPTIONS = {
  store: optional(LEGACY_STORE_RULE, 'The previous store. Without it, only sessions in Sojourn are found', 'none'),
  secret: required(
    secretOption(
      typedOption<string | Uint8Array | readonly (string | Uint8Array)[]>(
        'string | Uint8Array | readonly (string | Uint8Array)[]',
        {
          allowed: 'a text or bytes, or an array of them',
          takes: (value) => isSecret(value) || (Array.isArray(value) && value.length > 0 && value.every(isSecret)),
        },
      ),
    ),
    'The secret that signed its cookies, or several',
  ),
  cookie: option(textRule('the name of a cookie'), 'connect.sid', 'The name of its cookie'),
  timeout: option(DURATION_RULE, '2s', 'How long a request waits for the store before it fails'),
}

const COOKIE_OPTION_HINT = 'It is an option of `cookie`'

const readMiddlewareOptions = settingsReader(MIDDLEWARE_OPTIONS, 'session', {
  secret: "The region's `secret` signs the cookie. With a client, give cookie: { keys: [secret] }",
  keys: COOKIE_OPTION_HINT,
  acceptUnsigned: COOKIE_OPTION_HINT,
  name: COOKIE_OPTION_HINT,
  url: COOKIE_OPTION_HINT,
  store: 'Give the open region as `sessions`',
  maxAge: 'The cookie lives as long as the session: set session.idleTimeout of the region',
  rolling: 'Sessions are renewed by each use',
  resave: 'Only changes are saved',
  saveUninitialized: 'A session is stored when there is something to keep',
})

/** The cookie's key until the store is open, and provides its own or none. No cookie is read before then. */
export const PLACEHOLDER_KEY = new Uint8Array(32)

/** Validates the options, and returns them with their defaults. @throws INVALID_OPTION */
export const checkOptions = (options: InputOf<typeof MIDDLEWARE_OPTIONS>) => {
  const { cookie, clock = systemClock, random = systemRandom, ...settings } = readMiddlewareOptions(options)
  checkLogins(settings)
  const isSessionCookie = !isPlainObject(cookie) || COOKIE_METHODS.every((name) => typeof cookie[name] === 'function')
  const hasOwnKeys = isSessionCookie || (cookie as SessionCookieOptions).keys !== undefined
  if (settings.signed && hasOwnKeys)
    refuseOption('signed', 'takes the keys from the region, but `cookie` has its own. Give only one of the two')
  const usesRegionKeys = settings.signed ?? !hasOwnKeys
  const cookieOptions = { ...cookie, ...(usesRegionKeys && { keys: [PLACEHOLDER_KEY] }) } as SessionCookieOptions
  return {
    ...settings,
    usesRegionKeys,
    clock,
    random,
    cookie: isSessionCookie ? (cookie as SessionCookie) : sessionCookie(cookieOptions),
  }
}

export type MiddlewareSettings = ReturnType<typeof checkOptions>

const isSupportedLanguage = (tag: string): boolean =>
  tryOrUndefined(() => Intl.RelativeTimeFormat.supportedLocalesOf(tag).length > 0) ?? false

export const DEVICES_OPTIONS = {
  sessions: MIDDLEWARE_OPTIONS.sessions,
  texts: option(
    typedOption<Partial<DeviceTexts>>('Partial<DeviceTexts>', {
      allowed: `an object with some of these texts: ${Object.keys(TEXTS).join(', ')}`,
      takes: (value) => typeof value === 'object' && value !== null && Object.keys(value).every((key) => key in TEXTS),
    }),
    {},
    'The texts of the page, to translate it',
  ),
  language: option(
    textRule('a language tag, such as de', isSupportedLanguage),
    'en',
    'The language of the texts. It also formats times, and chooses the direction of the page',
  ),
  backUrl: option(textRule('an address, such as /account'), '/', 'The target of the link back to the app'),
  maxSessions: limit(100, 'Devices on the page'),
  clock: optional(
    typedOption<Clock>('Clock', { ...portRule('now'), allowed: 'a Clock (a type of sojourn)' }),
    'Time',
    "the system's",
  ),
}

export const readDevicesOptions = settingsReader(DEVICES_OPTIONS, 'devices')

/** The options of key-value adapters, where the framework chooses the keys. */
export const KEY_VALUE_OPTIONS = {
  sessions: MIDDLEWARE_OPTIONS.sessions,
  base: optional(
    textRule('a string'),
    'Keeps the keys apart from those of others in the same region',
    '`unstorage` or `better-auth`',
  ),
  ttl: optional(wholeNumberRule(1), 'Seconds that a value lives after it was set', 'none'),
  deletedFor: option(
    DURATION_OR_ZERO_RULE,
    0,
    'How long a deleted key refuses new values, so that a slow request cannot undo a logout',
  ),
  listed: option(
    FLAG_RULE,
    false,
    'Store the names of keys, to list them. Names that are ids of sessions are secrets, which do not belong on a disk',
  ),
}

export const readKeyValueOptions = settingsReader(KEY_VALUE_OPTIONS, 'storage')
