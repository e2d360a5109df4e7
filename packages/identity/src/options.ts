/** The options of cookies and CSRF checks, each with its rule, default and description. */
import {
  type Clock,
  choiceRule,
  FLAG_RULE,
  group,
  limit,
  listRule,
  type OptionRule,
  option,
  optional,
  optionTable,
  portRule,
  type Random,
  required,
  secretOption,
  tableRule,
  textRule,
  typedOption,
  wholeNumberRule,
} from '@sojourn/core/internal'
import type { CookieAttributes, CookiePlace } from './cookie-header.js'
import { MAX_KEYS, MIN_KEY_LENGTH, type SecretKey } from './hmac.js'

/** A cookie's name is a token (RFC 6265). */
const NAME = /^(?:__(?:Host|Secure)-)?[\w!#$%&'*+.^`|~-]{1,64}$/
const DOMAIN = /^(?=.{1,253}$)(?:[a-z\d](?:[a-z\d-]*[a-z\d])?\.)+[a-z](?:[a-z\d-]*[a-z\d])?$/i
const PATH = /^\/[\x21-\x3a\x3c-\x7e]{0,255}$/
/** Matches the position of a write, which `get(id, { after })` waits for. */
const POSITION = /^[\w.-]{1,128}$/

export const isPosition = (text: string): boolean => POSITION.test(text)

const SECRETS = secretOption(
  listRule(
    secretOption(
      typedOption<SecretKey>('SecretKey', {
        allowed: `a secret of ${MIN_KEY_LENGTH} or more random characters or bytes`,
        takes: (key) => (typeof key === 'string' || key instanceof Uint8Array) && key.length >= MIN_KEY_LENGTH,
      }),
    ),
    { allowed: `a list of 1 to ${MAX_KEYS} secrets, of which the first one signs`, min: 1 },
  ),
)

const KEYS: OptionRule<readonly SecretKey[], readonly SecretKey[]> = {
  ...SECRETS,
  takes: (value, name, owner) => Array.isArray(value) && value.length <= MAX_KEYS && SECRETS.takes(value, name, owner),
}

const CLOCK_RULE = typedOption<Clock>('Clock', { ...portRule('now'), allowed: 'a Clock (a type of sojourn)' })
export const CLOCK = optional(CLOCK_RULE, 'Time', "the system's")
/** Sessions expire by the clock of their store, so their cookies and tokens do, too. */
export const STORE_CLOCK = optional(CLOCK_RULE, 'Time', "the store's")
export const RANDOM = optional(
  typedOption<Random>('Random', { ...portRule('bytes'), allowed: 'a Random (a type of sojourn)' }),
  'Entropy',
  "the system's",
)
const SAME_SITE = choiceRule(['lax', 'strict', 'none'])
const WITHOUT_ORIGIN = choiceRule(['refuse', 'allow'])

/** The rule for an option that cannot be turned off: its only valid value is `true`. */
const onlyTrueRule = (reason: string): OptionRule<true, true> =>
  typedOption<true>('true', { allowed: `true, or leave it out: ${reason}`, takes: (value) => value === true })

const DOMAIN_RULE = textRule('a domain such as shop.example, without a dot before it', (domain) => DOMAIN.test(domain))
const PATH_RULE = textRule('a path such as /, without spaces and semicolons', (path) => PATH.test(path))

/** A cookie's scope (the public type `CookiePlace`): the attributes that distinguish cookies with one name. */
const SCOPE_RULE: OptionRule<CookiePlace, CookiePlace> = {
  ...tableRule<CookiePlace>(optionTable<CookiePlace>({ domain: DOMAIN_RULE, path: PATH_RULE, partitioned: FLAG_RULE })),
  type: 'CookiePlace',
}
const SCOPE_LIST_RULE = listRule(SCOPE_RULE, {
  allowed: "a list such as [{ domain: 'shop.example' }], of what the cookie had",
})
type FormerScope = Pick<CookieAttributes, 'domain' | 'path' | 'partitioned'>
const FORMERLY_RULE: OptionRule<readonly CookiePlace[], readonly FormerScope[]> = {
  ...SCOPE_LIST_RULE,
  read: (scopes) => scopes.map(({ domain, path = '/', partitioned = false }) => ({ domain, path, partitioned })),
}

export const COOKIE_OPTIONS = {
  name: option(
    textRule('1 to 64 letters, digits and other characters of a cookie name', (name) => NAME.test(name)),
    '__Host-sid',
    'Only this host can set a `__Host-` cookie. Use `__Secure-` with a domain or a path',
  ),
  domain: optional(DOMAIN_RULE, 'Also send the cookie to subdomains of this domain', 'this host alone'),
  path: option(PATH_RULE, '/', 'The path below which the cookie is sent'),
  sameSite: option(
    SAME_SITE,
    'lax',
    'Requests from other sites that carry the cookie: links, none, or all. With `none`, check every write for CSRF',
  ),
  partitioned: option(
    FLAG_RULE,
    false,
    'A separate cookie for each site that embeds the app (CHIPS). Needs `sameSite: none`',
  ),
  formerly: option(
    FORMERLY_RULE,
    [],
    'Earlier values of `domain`, `path` and `partitioned`, for `serializeAll` and `clearAll`',
  ),
  httpOnly: option(onlyTrueRule('scripts must never read a session cookie'), true, 'Hidden from scripts'),
  secure: optional(
    FLAG_RULE,
    'Sent over HTTPS only. With `false`, the name loses its prefix, and the process warns',
    'true, unless `url` is an http:// address',
  ),
  insecureLocalhost: optional(
    FLAG_RULE,
    'For development: no prefix and no `Secure`. It causes a warning, unless `url` and the requests name localhost',
    'true where `url` is http://localhost',
  ),
  url: optional(
    textRule('a whole URL, such as https://shop.example', (url) => URL.canParse(url)),
    'The URL of the app, as browsers see it',
    'an HTTPS address',
  ),
  keys: optional(
    KEYS,
    'Secrets that sign the cookie. The first one signs, all verify',
    "in the middleware, from the region's `secret`; otherwise none",
  ),
  acceptUnsigned: option(
    FLAG_RULE,
    false,
    'Sign cookies, but require no signature yet, so that adding `keys` or a `secret` logs nobody out',
  ),
  clock: STORE_CLOCK,
  limits: group({
    maxHeaderBytes: limit(
      16_384,
      "Bytes of a Cookie header from the first to the last of the session's cookies. With more, they are ignored",
    ),
    maxSameName: limit(4, 'Cookies of this name in one header. A header with more is ignored'),
    maxRemembered: limit(25_000, 'Cookie headers whose signature is not checked again'),
  }),
}

export const SERIALIZE_OPTIONS = {
  after: optional(
    textRule('1 to 128 letters, digits, and . _ -', isPosition),
    "The session's `written`, for reads in another region",
    'none',
  ),
  now: optional(wholeNumberRule(0), 'The time, in milliseconds since the epoch', "the clock's"),
  issuedAt: optional(
    wholeNumberRule(0),
    'The time that the value carries, even without a signature',
    'now, if it is signed',
  ),
  spare: option(FLAG_RULE, false, "Write the spare cookie, which holds a visitor's session and replaces no other"),
  endsWithBrowser: option(
    FLAG_RULE,
    false,
    'Leave `Max-Age` and `Expires` out, so that closing the browser deletes the cookie',
  ),
}

const CSRF_KEYS = { keys: required(KEYS, 'Secrets that sign tokens. The first one signs, all verify') }

export const CSRF_TOKEN_OPTIONS = { ...CSRF_KEYS, random: RANDOM }

export const CHECK_CSRF_OPTIONS = CSRF_KEYS

/** A scheme and a host, which may begin with `*.`. Apps and browser extensions have their own schemes. */
const ORIGIN = /^(?!ftp:|file:|wss?:)[a-z][a-z\d+.-]*:\/\/(?:\*\.)?[^\s*/?#@]+$/i

/** Returns true if the value is written like an Origin header: without a path or a default port. */
const isOrigin = (origin: unknown): boolean => {
  if (typeof origin !== 'string' || !ORIGIN.test(origin) || !URL.canParse(origin)) return false
  const { protocol, host } = new URL(origin)
  return `${protocol}//${host}`.toLowerCase() === origin.toLowerCase()
}

export const ORIGIN_OPTIONS = {
  origins: optional(
    listRule(
      typedOption<string>('string', {
        allowed:
          'an origin without a path, such as https://shop.example, https://*.shop.example or capacitor://localhost',
        takes: isOrigin,
      }),
      { allowed: "a list of origins, such as ['https://shop.example']", min: 1 },
    ),
    'Origins whose pages may write, the app itself included. `https://*.shop.example` stands for all subdomains',
    'the host that the request names',
  ),
  withoutOrigin: option(
    WITHOUT_ORIGIN,
    'refuse',
    'Writes without `Origin` and `Sec-Fetch-Site`, which browsers always send',
  ),
}
