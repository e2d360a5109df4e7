/** Each option is declared once: its default and name appear only in that declaration. */
import { CLIENT_OPTIONS } from '@sojourn/client'
import { CALL_OPTIONS, type Option, type Options, optionsOfGroup } from '@sojourn/core/internal'
import { POSTGRES_OPTIONS } from '@sojourn/engines/postgres'
import {
  COOKIE_OPTIONS,
  CSRF_TOKEN_OPTIONS,
  ISSUE_OPTIONS,
  LOGOUT_OPTIONS,
  ORIGIN_OPTIONS,
  REFRESH_OPTIONS,
  SERIALIZE_OPTIONS,
  TOKENS_OPTIONS,
} from '@sojourn/identity'
import { MIDDLEWARE_OPTIONS } from '@sojourn/middleware'
import { STORE_OPTIONS } from '@sojourn/middleware/express'
import { REGION_OPTIONS } from '@sojourn/region/options'
import { REPLICA_OPTIONS } from '@sojourn/replica/options'
import { SERVER_OPTIONS } from '@sojourn/server'
import { describe, expect, it } from 'vitest'
import { filesBelow, readSource } from '#support/sources.js'

/** Every declared option, by its path. */
const pathsOf = (options: Options, prefix = ''): [path: string, option: Option][] =>
  Object.entries(options).flatMap(([name, option]) => {
    const inside = optionsOfGroup(option)
    const path = `${prefix}${name}`
    return [[path, option] as [string, Option], ...(inside ? pathsOf(inside, `${path}.`) : [])]
  })

const declared = new Map(
  [
    REPLICA_OPTIONS,
    REGION_OPTIONS,
    POSTGRES_OPTIONS,
    MIDDLEWARE_OPTIONS,
    STORE_OPTIONS,
    COOKIE_OPTIONS,
    SERIALIZE_OPTIONS,
    CSRF_TOKEN_OPTIONS,
    ORIGIN_OPTIONS,
    TOKENS_OPTIONS,
    ISSUE_OPTIONS,
    LOGOUT_OPTIONS,
    REFRESH_OPTIONS,
    SERVER_OPTIONS,
    ...Object.values(CLIENT_OPTIONS),
    ...Object.values(CALL_OPTIONS),
  ].flatMap((options) => pathsOf(options)),
)
const names = new Set([...declared.keys()].map((path) => path.split('.').at(-1)!))

/** Names that are not options: other arguments of calls, groups, and the settings file. */
const OTHERS = [
  // Fields of requests for events.
  ...['from', 'sink', 'types'],
  'by',
  'update',
  'id',
  'expiresAt',
  'handle',
  'keys.active',
  'keys.keys',
  'options',
  'event',
  'listener',
  'socket',
  'registry',
  'clock',
  'config',
]

const ROOMS = [
  'core',
  'wire',
  'store',
  'engines',
  'replica',
  'middleware',
  'identity',
  'client',
  'gateway',
  'region',
  'server',
]

/** Commands declare their flags to commander. */
const isCommand = (path: string): boolean => path.includes('/cli/')

const sources = ROOMS.flatMap((room) => filesBelow(`packages/${room}/src`, '.ts'))
  .filter((path) => !isCommand(path) && !path.endsWith('.generated.ts'))
  .map(readSource)

/** Files that declare options call a function of `option-table.ts` for it. */
const DECLARES = /\b(?:option|optional|required|limit)\((?:[A-Z\w.]+\(|[A-Z]\w*|\d|\n)/
const isDeclaration = ({ code, path }: { code: string; path: string }): boolean =>
  DECLARES.test(code) && !path.endsWith('core/src/base/options/option-table.ts')

/** A listener that has no settings: only tests open it. */
const UNSET = ["packages/gateway/src/listener.ts: .host ?? '1"]
/** The parser of durations, and the durations that NIST names. */
const DURATIONS = ['packages/core/src/base/options/options.ts', 'packages/core/src/api/profiles.ts']
/** Names of classes and methods. (A cookie's `name` is an option.) */
const OTHER_NAMES = [
  "packages/core/src/crdt/document/value.ts: .name ?? 'a",
  "packages/replica/src/peering/connecting/websocket.ts: , name = 'listen'",
  'packages/client/src/fetch/fetch-transport.ts: , to = 0; from < calls.length; from = to) {',
]

/** `?? '5s'`, `timeout = 5_000`, `DEFAULT_WAIT = …`. */
const defaultsIn = (code: string): string[] => [
  ...[...code.matchAll(/'\d+(?:\.\d+)?(?:ms|s|m|h|d)'/g)].map(([text]) => text),
  ...[...code.matchAll(/\.(\w+) \?\? (?:'[^']|\d)/g)].flatMap(([text, name]) => (names.has(name!) ? [text] : [])),
  ...[...code.matchAll(/[{,]\s*(\w+) = (?:'[^']|\d)[^,}\n]*/g)].flatMap(([text, name]) =>
    names.has(name!) ? [text] : [],
  ),
  ...[...code.matchAll(/\bDEFAULT_\w+(?:: [\w<>]+)? = ['"\d{]/g)].map(([text]) => text),
]

/** Names of options in code that checks and refuses them. */
const namedIn = (code: string): string[] =>
  [
    /\boption: '([\w.]+)'/g,
    /\b(?:refuse|refuseOption|optionError|invalidOption)\(\s*'([\w.]+)'/g,
    /\b(?:parse|optional)Duration\([^()]*(?:\([^()]*\)[^()]*)*,\s*'([\w.]+)'/g,
    /\bcheckOption\([^,]+, '([\w.]+)'/g,
    /\bregionsNeeded\([^()]*(?:\([^()]*\)[^()]*)*,\s*'([\w.]+)'/g,
  ].flatMap((pattern) => [...code.matchAll(pattern)].map((match) => match[1]!))

describe('[ARCH-5] option declarations', () => {
  it('the defaults of options appear only in their declarations', () => {
    const declaring = sources.filter(isDeclaration).map(({ path }) => path)
    expect(declaring).toEqual([
      'packages/core/src/api/call-options.ts',
      'packages/core/src/api/calls.ts',
      'packages/core/src/api/limits.ts',
      'packages/core/src/api/sink-options.ts',
      'packages/engines/src/postgres/options.ts',
      'packages/engines/src/shared/options.ts',
      'packages/replica/src/option-table.ts',
      'packages/replica/src/outbox/option-table.ts',
      'packages/replica/src/tls-options.ts',
      'packages/middleware/src/options.ts',
      'packages/middleware/src/store/options.ts',
      'packages/identity/src/logout-options.ts',
      'packages/identity/src/options.ts',
      'packages/identity/src/token-options.ts',
      'packages/client/src/fetch/options.ts',
      'packages/client/src/options.ts',
      'packages/client/src/shared-options.ts',
      'packages/gateway/src/limits.ts',
      'packages/region/src/option-table.ts',
      'packages/server/src/config/schema.ts',
      'packages/server/src/http-limits.ts',
    ])
    const elsewhere = sources.filter(({ path }) => !declaring.includes(path) && !DURATIONS.includes(path))
    expect(
      elsewhere.flatMap(({ path, code }) => defaultsIn(code).map((text) => `${path}: ${text.replace(/\s+/g, ' ')}`)),
    ).toEqual([...OTHER_NAMES, ...UNSET])
  })

  it('validation code and errors name only declared options', () => {
    const known = new Set([...declared.keys(), ...OTHERS])
    const named = sources.flatMap(({ path, code }) => namedIn(code).map((name) => [path, name] as const))
    expect(named.length).toBeGreaterThan(20)
    expect(named.filter(([, name]) => !known.has(name)).map(([path, name]) => `${path}: ${name}`)).toEqual([])
  })

  it('every limit has its unit in its name', () => {
    const UNITS = [
      [/^(Encoded )?[Bb]ytes\b/, /Bytes(InAll)?$/],
      [/^Milliseconds\b/, /Ms$/],
      [/^Percent\b/, /Percent$/],
    ] as const
    const wrong = [...declared].filter(([path, { kind, about }]) => {
      return kind === 'integer' && UNITS.some(([says, named]) => says.test(about) !== named.test(path))
    })
    expect(wrong.map(([path]) => path)).toEqual([])
  })

  it('an option that both the server and the replica have is described in the same words', () => {
    const server = new Map(pathsOf(SERVER_OPTIONS))
    for (const [path, option] of pathsOf(REPLICA_OPTIONS)) {
      const setting = server.get(path)
      if (setting && !['links', 'location'].includes(path))
        expect(setting.about.startsWith(option.about), path).toBe(true)
    }
  })

  it('the search patterns that check the options match their samples', () => {
    expect(defaultsIn("parseDuration(given.timeout ?? '5s', 'timeout')")).toEqual(["'5s'", ".timeout ?? '5"])
    expect(defaultsIn('const { maxEntries = 10_000, other = 5 } = given')).toEqual(['{ maxEntries = 10_000'])
    expect(defaultsIn("settings.fsync ?? 'always'")).toEqual([".fsync ?? 'a"])
    expect(defaultsIn('const DEFAULT_LIMITS: Limits = {')).toHaveLength(1)
    expect(namedIn("optionalDuration(options.idleTimeot, 'idleTimeot')")).toEqual(['idleTimeot'])
    expect(namedIn("throw new SojournError('INVALID_OPTION', what, { option: 'sesions' })")).toEqual(['sesions'])
  })
})

it('a server has a setting for every option of an embedded replica', () => {
  const otherwiseNamed = ['listen', 'tls', 'encryption', 'ports']
  expect(Object.keys(REPLICA_OPTIONS).filter((name) => !Object.hasOwn(SERVER_OPTIONS, name))).toEqual(otherwiseNamed)
})
