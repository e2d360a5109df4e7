/** Generates the tables of options in the documentation from their declarations. */
import { CLIENT_OPTIONS } from '@sojourn/client'
import { CALL_OPTIONS, LIMITS, type Option, type Options, optionsOfGroup } from '@sojourn/core/internal'
import { POSTGRES_OPTIONS } from '@sojourn/engines/postgres'
import { STORE_OPTIONS } from '@sojourn/express'
import * as identity from '@sojourn/identity'
import { DEVICES_OPTIONS, FORMER_OPTIONS, KEY_VALUE_OPTIONS, MIDDLEWARE_OPTIONS } from '@sojourn/middleware'
import { REGION_OPTIONS } from '@sojourn/region/options'
import { REPLICA_OPTIONS } from '@sojourn/replica/options'
import { SERVER_OPTIONS } from '@sojourn/server'
import { BROKER_OPTIONS, SINK_TABLES } from '../../../packages/events/src/sinks/options.js'
import { fallbackOf, needsAllowed, textOf } from '../../../tools/release/option-text.mjs'

const cell = (text: string): string => text.replaceAll('|', '\\|')

/** In tables, a mark beside the name replaces this sentence. */
const SHARED = '. Set the same in all regions'

const MAX_RULE_WORDS = 4

/** Longer rules are only shown in docstrings and errors. */
const shortTextOf = (option: Option): string => {
  const isShort = needsAllowed(option) && option.allowed.split(' ').length <= MAX_RULE_WORDS
  return (isShort ? textOf(option) : option.about).replace(SHARED, '')
}

/** The default, with the alternatives. */
const choiceOf = (option: Option): string => {
  const fallback = fallbackOf(option) ?? (option.isRequired ? 'required' : '–')
  // The strings in a function's parameters are no values of the option.
  const type = (option.type ?? '').replace(/\(\w+: .*\)/, '')
  const others = [...type.matchAll(/'([^']+)'/g)].map(([, name]) => `\`${name}\``)
  const rest = others.filter((name) => name !== fallback)
  return rest.length === 0 ? fallback : `${fallback} (or ${rest.join(', ')})`
}

/** Name, default and description. Types are in the docstrings. */
type Row = readonly [name: string, fallback: string, text: string]

const rowsOf = (options: Options, prefix = ''): Row[] =>
  Object.entries(options).flatMap(([name, option]) => {
    const inside = option.type === 'object' ? optionsOfGroup(option) : undefined
    const row: Row = [`\`${prefix}${name}\`${option.isShared ? ' †' : ''}`, choiceOf(option), shortTextOf(option)]
    if (inside === undefined) return [row]
    return [...(option.fallback === undefined ? [row] : []), ...rowsOf(inside, `${prefix}${name}.`)]
  })

const markdown = (head: readonly string[], rows: readonly (readonly string[])[]): string => {
  const line = (cells: readonly string[]) => `| ${cells.map(cell).join(' | ')} |`.replaceAll('|  |', '| |')
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

/** Ports, which docs/reference/options.md describes once. */
const isPort = ([name]: Row): boolean => /^`(?:clock`|random`|ports\.)/.test(name)

const tableOfRows = (rows: readonly Row[]): string =>
  markdown(
    ['option', 'default', ''],
    rows.filter((row) => !isPort(row)),
  )

const tableOf = (options: Options): string => tableOfRows(rowsOf(options))

/** The options that differ from those of another table. */
const differencesOf = (options: Options, others: Options): string => {
  const shared = new Set(rowsOf(others).map((row) => row.join()))
  return tableOfRows(rowsOf(options).filter((row) => !shared.has(row.join())))
}

/** The options of `openRegion` that most apps need, in the order in which they come to need them. */
const MAIN_OPTIONS = [
  'region',
  'location',
  'secret',
  'session.idleTimeout',
  'session.maxLifetime',
  'memory',
  'processes.host',
  'shards',
  'movedFrom',
  'listen',
  'peers',
  'consistency.write',
]

const { limits: _, ...WITHOUT_LIMITS } = REGION_OPTIONS
const regionRows = rowsOf(WITHOUT_LIMITS)
const mainRows = MAIN_OPTIONS.map((path) => regionRows.find(([name]) => name.startsWith(`\`${path}\``))!)

/** The topics of the other options, with the first parts of their names. An option without a topic is about storage. */
const TOPICS = {
  sessions: ['session', 'reuse', 'purgeGrace'],
  secrets: ['acceptedSecret', 'subjectKey', 'encryption'],
  links: ['listen', 'tls', 'links', 'consistency', 'maxClockSkew'],
  processes: ['processes'],
  events: ['events', 'archive'],
}

const topicOf = ([name]: Row): string | undefined =>
  Object.entries(TOPICS).find(([, firstParts]) => firstParts.includes(/\w+/.exec(name)![0]))?.[0]

const topicTable = (topic: string | undefined): string =>
  tableOfRows(regionRows.filter((row) => !mainRows.includes(row) && topicOf(row) === topic))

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

/** Merges entries with the same cells, listing all their names. */
const merged = (all: readonly (readonly [name: string, cells: readonly string[]])[]) => {
  const rows = new Map<string, { cells: readonly string[]; names: string[] }>()
  for (const [name, cells] of all) {
    const key = cells.join('|')
    const row = rows.get(key) ?? { cells, names: [] }
    rows.set(key, row)
    row.names.push(name)
  }
  return [...rows.values()]
}

const callsOf = (calls: readonly string[]): string => {
  const others = Object.keys(CALLS).length - calls.length
  if (others === 0) return 'all'
  return others === 1 && !calls.includes('get') ? 'all but `get`' : calls.map((call) => `\`${call}\``).join(', ')
}

/** One row for each option, even if several calls have it. */
const callsTable = (): string => {
  const all = Object.entries(CALLS).flatMap(([call, options]) => rowsOf(options).map((row) => [call, row] as const))
  const rows = merged(all).map(({ cells: [name, ...rest], names }) => [name!, callsOf(names), ...rest])
  return markdown(['option', 'calls', 'default', ''], rows)
}

const LISTENERS = 6

/**
 * The settings that a server has in addition to the options of a region, with one row for those of several listeners.
 * The many limits of listeners are only printed by `sojourn settings`.
 */
const serverTable = (): string => {
  const events = rowsOf(optionsOfGroup(REPLICA_OPTIONS.events)!, 'events.')
  const shared = new Set([...rowsOf(REPLICA_OPTIONS), ...rowsOf(REGION_OPTIONS), ...events].map(([name]) => name))
  const isShared = (name: string) => shared.has(name.replace(/^`\w+\.tls/, '`tls'))
  const own = rowsOf(SERVER_OPTIONS).filter(([name]) => !isShared(name) && !name.includes('.limits.'))
  const rows = merged(own.map(([name, ...cells]) => [name, cells]))
  return markdown(
    ['setting', 'default', ''],
    rows.map(({ names, cells }) => [
      names.length === LISTENERS ? names[0]!.replace(/^`\w+/, '`*') : names.join(', '),
      ...cells,
    ]),
  )
}

/** The tables that can be used in pages between `<!-- options: NAME -->` and `<!-- /options -->`. */
export const TABLES: { readonly [name: string]: () => string } = {
  region: () => tableOfRows(mainRows),
  ...Object.fromEntries(Object.keys(TOPICS).map((topic) => [`region ${topic}`, () => topicTable(topic)])),
  'region in depth': () => topicTable(undefined),
  events: () => tableOf(optionsOfGroup(REPLICA_OPTIONS.events)!),
  limits: () => tableOf(LIMITS),
  client: () => tableOf(CLIENT_OPTIONS.ClientOptions),
  'client over fetch': () => tableOf({ limits: CLIENT_OPTIONS.FetchOptions.limits }),
  'near cache': () => tableOf(CLIENT_OPTIONS.NearCacheOptions),
  postgres: () => tableOf(POSTGRES_OPTIONS),
  middleware: () => tableOf(MIDDLEWARE_OPTIONS),
  devices: () => tableOf(DEVICES_OPTIONS),
  keyValues: () => differencesOf(KEY_VALUE_OPTIONS, MIDDLEWARE_OPTIONS),
  'former sessions': () => tableOf(FORMER_OPTIONS),
  store: () => differencesOf(STORE_OPTIONS, MIDDLEWARE_OPTIONS),
  cookie: () => tableOf(identity.COOKIE_OPTIONS),
  tokens: () => tableOf(identity.TOKENS_OPTIONS),
  logout: () => tableOf(identity.LOGOUT_OPTIONS),
  sink: () => tableOf(SINK_TABLES.SinkOptions),
  broker: () => differencesOf(BROKER_OPTIONS, SINK_TABLES.SinkOptions),
  kafka: () => differencesOf(SINK_TABLES.KafkaOptions, BROKER_OPTIONS),
  nats: () => differencesOf(SINK_TABLES.NatsOptions, BROKER_OPTIONS),
  rabbitmq: () => differencesOf(SINK_TABLES.RabbitmqOptions, BROKER_OPTIONS),
  webhook: () => differencesOf(SINK_TABLES.WebhookOptions, BROKER_OPTIONS),
  file: () => differencesOf(SINK_TABLES.FileOptions, SINK_TABLES.SinkOptions),
  calls: callsTable,
  server: serverTable,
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
