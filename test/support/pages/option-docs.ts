/**
 * Generates the tables of docs/reference/options.md from the declarations of the options. A table shows the options
 * that users set, each with the beginning of its description. The docstrings of the types and `sojourn settings`
 * have all options, and their whole descriptions.
 */
import { CLIENT_OPTIONS } from '@sojourn/client'
import { CALL_OPTIONS, type Option, type Options, optionsOfGroup, SINK_OPTIONS } from '@sojourn/core/internal'
import { POSTGRES_OPTIONS } from '@sojourn/engines/postgres'
import * as identity from '@sojourn/identity'
import { KEY_VALUE_OPTIONS, MIDDLEWARE_OPTIONS } from '@sojourn/middleware'
import { STORE_OPTIONS } from '@sojourn/middleware/express'
import { REGION_OPTIONS } from '@sojourn/region/options'
import { SERVER_OPTIONS } from '@sojourn/server'
import { fallbackOf } from '../../../tools/release/option-text.mjs'

/** The default, with the alternatives. */
const choiceOf = (option: Option): string => {
  const fallback = fallbackOf(option) ?? (option.isRequired ? 'required' : '–')
  // The strings in a function's parameters are no values of the option.
  const type = (option.type ?? '').replace(/\(\w+: .*\)/, '')
  const others = [...type.matchAll(/'([^']+)'/g)].map(([, name]) => `\`${name}\``)
  const rest = others.filter((name) => name !== fallback)
  return rest.length === 0 ? fallback : `${fallback} (or ${rest.join(', ')})`
}

/** The option with a path such as `session.idleTimeout`. */
const optionAt = (options: Options, path: string): Option => {
  const [name, ...rest] = path.split('.')
  const option = options[name!]
  if (option === undefined) throw new Error(`no option is called ${name}`)
  return rest.length === 0 ? option : optionAt(optionsOfGroup(option)!, rest.join('.'))
}

const MIN_SUMMARY_WORDS = 8

/** The first sentence of a description, or the first two if the first one is too short to explain the option. */
const summaryOf = ({ about }: Option): string => {
  const sentences = about.split('. ')
  return sentences.slice(0, sentences[0]!.split(' ').length < MIN_SUMMARY_WORDS ? 2 : 1).join('. ')
}

const rowOf = (path: string, option: Option): string => {
  const cells = [`\`${path}\`${option.isShared ? ' †' : ''}`, choiceOf(option), summaryOf(option)]
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
}

/** @param paths the options to show, separated by spaces */
const tableOf = (options: Options, paths: string) => (): string => {
  const rows = paths.split(/\s+/).map((path) => rowOf(path, optionAt(options, path)))
  return ['| option | default | |', '|---|---|---|', ...rows].join('\n')
}

/** The tables that the page shows between `<!-- options: NAME -->` and `<!-- /options -->`. */
export const TABLES: { readonly [name: string]: () => string } = {
  region: tableOf(
    REGION_OPTIONS,
    `region location secret session.idleTimeout session.maxLifetime session.maxPerSubject listen peers tls
     consistency.write consistency.read consistency.timeout fsync encryption memory shards movedFrom processes.host
     events archive limits.maxSessionBytes`,
  ),
  postgres: tableOf(POSTGRES_OPTIONS, 'connections password timeout'),
  client: tableOf(CLIENT_OPTIONS.ClientOptions, 'url urls token timeout nearCache tls'),
  middleware: tableOf(
    MIDDLEWARE_OPTIONS,
    'sessions subject merge counters atomic lock cookie origins adoptFrom guestsWhenAway',
  ),
  cookie: tableOf(identity.COOKIE_OPTIONS, 'url domain sameSite keys'),
  store: tableOf(STORE_OPTIONS, 'syncWith adoptFrom onSaveError'),
  keyValues: tableOf(KEY_VALUE_OPTIONS, 'ttl deletedFor'),
  sink: tableOf(SINK_OPTIONS, 'name types data deadLetters'),
  server: tableOf(
    SERVER_OPTIONS,
    'data tokens links.port clients.port clients.host admin.port admin.peers session.profile log.level',
  ),
}

/** The options of each call of the session API. */
const CALLS: { readonly [call: string]: Options } = {
  create: CALL_OPTIONS.CreateOptions,
  get: CALL_OPTIONS.ReadOptions,
  update: CALL_OPTIONS.UpdateOptions,
  increment: Object.fromEntries(
    Object.entries<Options[string]>(CALL_OPTIONS.UpdateOptions).filter(([name]) => name !== 'read'),
  ),
  updateHandle: CALL_OPTIONS.UpdateHandleOptions,
  replace: CALL_OPTIONS.ReplaceOptions,
  touch: CALL_OPTIONS.TouchOptions,
  elevate: CALL_OPTIONS.ElevateOptions,
  rotate: CALL_OPTIONS.RotateOptions,
  end: CALL_OPTIONS.EndOptions,
  endHandle: CALL_OPTIONS.EndHandleOptions,
  endOthers: CALL_OPTIONS.EndOptions,
  endSubject: CALL_OPTIONS.EndSubjectOptions,
  endAll: CALL_OPTIONS.EndOptions,
}

/**
 * The signatures of calls by page, which show every option. `write` and `timeout` are described once for all writes.
 */
export const SIGNATURES: readonly (readonly [page: string, call: string, options: Options])[] = [
  ...Object.entries(CALLS).map(([call, { write, timeout, ...options }]) => {
    const all: Options = write === undefined ? { ...options, timeout: timeout! } : options
    return ['docs/reference/api.md', call, all] as const
  }),
  ['docs/guide/logins.md', 'serialize', identity.SERIALIZE_OPTIONS],
  ['docs/guide/logins.md', 'checkOrigin', identity.ORIGIN_OPTIONS],
  ['docs/guide/logins.md', 'csrfToken', identity.CSRF_TOKEN_OPTIONS],
  ['docs/guide/logins.md', 'tokens.refresh', identity.REFRESH_OPTIONS],
]

const MARKS = /(<!-- options: ([\w ]+) -->\n)[\s\S]*?(<!-- \/options -->)/g

/** A page with up-to-date tables. */
export const withTables = (page: string): string =>
  page.replace(MARKS, (_, begin: string, name: string, end: string) => {
    const table = TABLES[name]
    if (table === undefined)
      throw new Error(`no options are called ${name}; there are ${Object.keys(TABLES).join(', ')}`)
    return `${begin}${table()}\n${end}`
  })
