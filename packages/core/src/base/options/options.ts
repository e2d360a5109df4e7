/**
 * Validates an options object against a table of rules. Errors name the option and the allowed values, and suggest a
 * correction for a misspelt name. option-table.ts builds the tables from declarations.
 */
import { invalidOption, SojournError } from '../errors/errors.js'
import { warnOnce } from '../errors/warning.js'
import { formatSetting, formatUnknownValue, maskedValue, nearestName } from '../errors/wording.js'

/**
 * Refuses a valid value that contradicts another one.
 * @example refuseOption('tls', 'the transport in ports.transport does not use it. Give one of them')
 * @throws INVALID_OPTION
 */
export const refuseOption = (option: string, problem: string): never => {
  throw new SojournError('INVALID_OPTION', `${option}: ${problem}`, { option })
}

/** The reason why values that are each valid do not fit together. The error message is `option`, then `what`. */
export interface OptionFault {
  readonly option: string
  readonly what: string
}

/** @throws INVALID_OPTION for the first fault */
export const throwFirstFault = ([fault]: readonly OptionFault[]): void => {
  if (fault) throw invalidOption(fault.option, fault.what)
}

/** The format of an option in environment variables and flags. */
export type TextKind = 'text' | 'integer' | 'boolean' | 'duration' | 'level' | 'map' | 'list'

/** The rule of an option. `Given` is the type that a caller passes, and `Setting` is the type after conversion. */
export interface OptionRule<in Given = never, out Setting = unknown> {
  /** The allowed values, as error messages put them after "give". */
  readonly allowed: string
  /** The same for environment variables and flags, if it differs. */
  readonly allowedText?: string
  /** The format in environment variables and flags. Default: `text`. */
  readonly kind?: TextKind
  /** The TypeScript type of the value, for generated declarations. */
  readonly type?: string
  /**
   * Returns true for a valid value. For invalid parts of a value, a rule throws its own error, which names the part.
   * @param option the option's path, for errors
   */
  readonly takes: (value: unknown, option: string, owner: string) => boolean
  readonly isRequired?: boolean
  /** Set for secrets and ids, whose values are never shown. */
  readonly isSecret?: boolean
  /** The valid words, for suggestions. */
  readonly words?: readonly string[]
  /** The options of a group. */
  readonly inside?: OptionTable
  /** Converts the value to a setting. Default: unchanged. @param budget the option `memory`, for the limits in a group */
  read?(given: Given, budget?: number): Setting
}

/** The valid options of one object, by name. */
export interface OptionTable {
  readonly rules: ReadonlyMap<string, OptionRule>
  readonly required: readonly string[]
  /** Advice by option name, for names that are invalid here but that callers know from other products. */
  readonly elsewhere: ReadonlyMap<string, string>
}

/** A mapped type, so that the compiler reports missing rules. */
export type RulesOf<T> = { readonly [K in keyof Required<T>]: OptionRule }

export const optionTable = <T extends object>(
  rules: RulesOf<T>,
  elsewhere: { readonly [name: string]: string } = {},
): OptionTable => {
  const entries = Object.entries<OptionRule>(rules)
  return {
    rules: new Map(entries),
    required: entries.filter(([, rule]) => rule.isRequired).map(([name]) => name),
    elsewhere: new Map(Object.entries(elsewhere)),
  }
}

/**
 * Validates options against their table. It costs almost nothing for an empty object, because hot calls use it.
 *
 * @example checkOptions({ wirte: 'all' }, table, 'update') // wirte is not an option of update. It is "all". …
 * @param owner the function that receives the options
 * @param groupPath the path of the group that `given` is, or '' for the top level
 * @throws INVALID_OPTION, with the name, the value, the allowed values, and a suggestion for a misspelt name
 */
export const checkOptions = (given: unknown, table: OptionTable, owner: string, groupPath = ''): void => {
  if (typeof given !== 'object' || given === null || Array.isArray(given)) throw notAnObjectError(given, table, owner)
  const options = given as { readonly [name: string]: unknown }
  for (const name in options) {
    const rule = table.rules.get(name)
    if (rule === undefined) throw unknownOptionError(name, options[name], table, owner, groupPath)
    const value = options[name]
    if (value !== undefined) checkOption(value, pathIn(groupPath, name), rule, owner)
  }
  for (const name of table.required)
    if (options[name] === undefined)
      throw invalidOption(pathIn(groupPath, name), `is not set; give ${table.rules.get(name)!.allowed}`)
}

const pathIn = (groupPath: string, name: string): string => (groupPath === '' ? name : `${groupPath}.${name}`)

/** Checks one value. @throws INVALID_OPTION */
export const checkOption = (value: unknown, option: string, rule: OptionRule, owner = option): void => {
  if (rule.takes(value, option, owner)) return
  const valueText = rule.isSecret ? maskedValue(value) : formatSetting(value)
  const suggestion = typeof value === 'string' && rule.words ? nearestName(value, rule.words) : undefined
  const question = suggestion === undefined ? '' : ` (did you mean ${JSON.stringify(suggestion)}?)`
  throw invalidOption(option, `is ${valueText}${question}; give ${rule.allowed}`)
}

const notAnObjectError = (given: unknown, { rules }: OptionTable, owner: string): SojournError =>
  new SojournError(
    'INVALID_OPTION',
    `the options of ${owner} are ${maskedValue(given)}; give an object with any of ${[...rules.keys()].join(', ')}`,
    { option: 'options' },
  )

/** Names under which other libraries take secrets. */
const SECRET_NAME = /secret|pass(word|wd|phrase|$)|token|keys?$/i

/** Names that are no typos, although `ttl` looks like `tls`: the options that they can mean, and otherwise a hint. */
const KNOWN_NAMES = new Map<string, { readonly means: readonly string[]; readonly hint?: string }>([
  [
    'ttl',
    {
      means: ['idleTimeout', 'session.idleTimeout'],
      hint: 'The TTL of sessions is `session.idleTimeout` of the region or server',
    },
  ],
  ['port', { means: ['listen.port', 'url'] }],
  [
    'counters',
    { means: [], hint: 'Call increment(id, path), or give `counters` to the middleware, SojournStore or replace' },
  ],
])

const hasPath = ({ rules }: OptionTable, path: string): boolean => {
  const [name, inner] = path.split('.')
  return inner === undefined ? rules.has(path) : rules.get(name!)?.inside?.rules.has(inner) === true
}

const unknownOptionError = (
  name: string,
  value: unknown,
  table: OptionTable,
  owner: string,
  groupPath: string,
): SojournError => {
  const names = [...table.rules.keys()]
  const known = KNOWN_NAMES.get(name)
  const meant = known?.means.find((path) => hasPath(table, path))
  const hint = table.elsewhere.get(name) ?? (meant ? undefined : known?.hint)
  const suggestion = hint === undefined ? (meant ?? nearestName(name, names) ?? findInGroups(name, table)) : undefined
  const isSecret = SECRET_NAME.test(name) || (suggestion !== undefined && table.rules.get(suggestion)?.isSecret)
  const valueText = isSecret ? maskedValue(value) : formatUnknownValue(value)
  const question = suggestion === undefined ? '' : `Did you mean ${pathIn(groupPath, suggestion)}? `
  const advice = hint === undefined ? question : `${hint}. `
  const choices = `${groupPath === '' ? 'There are' : `In ${groupPath} there are`} ${names.join(', ')}`
  return invalidOption(pathIn(groupPath, name), `is not an option of ${owner}. It is ${valueText}. ${advice}${choices}`)
}

/** Finds the group of an option that was given outside of it: `idleTimeout` → `session.idleTimeout`. */
const findInGroups = (name: string, { rules }: OptionTable): string | undefined => {
  for (const [group, { inside }] of rules) {
    const suggestion = inside && nearestName(name, inside.rules.keys())
    if (suggestion !== undefined) return `${group}.${suggestion}`
  }
  return undefined
}

// Parses durations such as `'30m'` for options, and warns about numbers that were probably meant in another unit.

const SECOND = 1_000
const MINUTE = 60 * SECOND
const HOUR = 60 * MINUTE
const DAY = 24 * HOUR
const WEEK = 7 * DAY

const UNIT_MS = {
  ...{ ms: 1, msec: 1, msecs: 1, millisecond: 1, milliseconds: 1 },
  ...{ s: SECOND, sec: SECOND, secs: SECOND, second: SECOND, seconds: SECOND },
  ...{ m: MINUTE, min: MINUTE, mins: MINUTE, minute: MINUTE, minutes: MINUTE },
  ...{ h: HOUR, hr: HOUR, hrs: HOUR, hour: HOUR, hours: HOUR },
  ...{ d: DAY, day: DAY, days: DAY },
  ...{ w: WEEK, week: WEEK, weeks: WEEK },
} as const

type Unit = keyof typeof UNIT_MS

/**
 * Milliseconds, or a number with a unit: `'500ms'`, `'90s'`, `'30m'`, `'30 min'`, `'1.5h'`, `'7 days'`, `'2w'`. The
 * compiler refuses other strings, such as `'5 fortnights'`. Strings from run time are checked on use, and need a
 * cast, except in the options of `openRegion`.
 */
export type Duration = number | `${number}${Unit}` | `${number} ${Unit}`

/** The longest accepted duration: 100 years. */
const MAX_MS = 100 * 365 * DAY

/** The allowed values, as error messages put them after "give". */
export const DURATION_ALLOWED =
  "milliseconds (1 or more) or a number with a unit, such as '90s', '30m', '1.5h', '7 days'"

/** One or more numbers with units: `1h 30m`. */
const PART_PATTERN = /(\d+(?:\.\d+)?)\s*([a-z]+)\s*/giy
const MAX_CHARS = 100

const parseDurationText = (text: string): number | undefined => {
  const trimmed = text.trim()
  if (trimmed.length > MAX_CHARS) return undefined
  let ms = 0
  let parsedChars = 0
  for (const [part, count, unit] of trimmed.matchAll(PART_PATTERN)) {
    // In other notations, a capital M means a month.
    const name = unit === 'M' ? '' : unit!.toLowerCase()
    if (!Object.hasOwn(UNIT_MS, name)) return undefined
    ms += Number(count) * UNIT_MS[name as Unit]
    parsedChars += part.length
  }
  return parsedChars === trimmed.length ? ms : undefined
}

/** Returns the duration in whole milliseconds, at least 1, or undefined if it is invalid. */
export const durationMs = (value: unknown): number | undefined => {
  const ms = typeof value === 'string' ? parseDurationText(value) : value
  return typeof ms === 'number' && ms >= 1 && ms <= MAX_MS ? Math.round(ms) : undefined
}

/** Like {@link durationMs}, but throws INVALID_OPTION. @param option the option's path, for the error */
export const parseDuration = (value: unknown, option: string): number => {
  const ms = durationMs(value)
  if (ms === undefined) throw invalidOption(option, `is ${formatSetting(value)}; give ${DURATION_ALLOWED}`)
  return ms
}

/** Like {@link parseDuration}, for an optional value. @throws INVALID_OPTION */
export const optionalDuration = (value: unknown, option: string): number | undefined =>
  value === undefined ? undefined : parseDuration(value, option)

/** A lower number was most likely meant as seconds or minutes. */
const SUSPICIOUSLY_SHORT_MS = 1_000

/** True for a number that is round in seconds, but not in milliseconds: 3600 (1 h or 3.6 s), 2592000 (30 d or 43.2 min). */
const looksLikeSeconds = (value: number): boolean => {
  const meantMs = value * SECOND
  return meantMs < DAY
    ? meantMs % (10 * MINUTE) === 0 && value % SECOND !== 0
    : meantMs % DAY === 0 && value % MINUTE !== 0
}

/** Formats a duration in the largest unit that fits: `43.2m`. */
const formatInUnit = (ms: number): string => {
  const unit = (['d', 'h', 'm'] as const).find((name) => ms >= UNIT_MS[name] && ms % (UNIT_MS[name] / 100) === 0) ?? 's'
  return `${ms / UNIT_MS[unit]}${unit}`
}

/** Returns a warning if a duration is a bare number that was probably not meant as milliseconds. */
export const unitWarning = (option: string, value: unknown): string | undefined => {
  if (typeof value !== 'number' || value <= 0) return undefined
  if (value < SUSPICIOUSLY_SHORT_MS)
    return `${option}: ${value} is ${value} milliseconds; for ${value} minutes write '${value}m'`
  return looksLikeSeconds(value)
    ? `${option}: ${value} is ${value} milliseconds (${formatInUnit(value)}); for ${value} seconds write '${formatInUnit(value * SECOND)}'`
    : undefined
}

/** Returns computed milliseconds in a form that causes no {@link unitWarning}, which is meant for the app's numbers. */
export const exactDuration = (ms: number): Duration => (unitWarning('', ms) === undefined ? ms : `${ms}ms`)

interface Timeouts {
  readonly idleTimeout?: unknown
  readonly maxLifetime?: unknown
}

/** The {@link unitWarning} for the timeouts of a session, which would silently log everybody out. */
export const shortTimeoutWarning = ({ idleTimeout, maxLifetime }: Timeouts): string | undefined =>
  unitWarning('idleTimeout', idleTimeout) ?? unitWarning('maxLifetime', maxLifetime)

/** The options of a region that would log everybody out, or make it constantly drop events or rewrite files. */
const REGION_PERIODS = [
  'session.idleTimeout',
  'session.maxLifetime',
  'erasureInterval',
  'events.retainFor',
  'events.takeoverAfter',
]

/**
 * Returns the first of a region's options that has a {@link unitWarning}. The start then fails. It needs the options as
 * the user has written them, because `'3600ms'` is no mistake.
 */
export const regionUnitMistake = (options: object): { readonly option: string; readonly text: string } | undefined => {
  for (const option of REGION_PERIODS) {
    const value = option.split('.').reduce<unknown>((group, name) => Object(group)[name], options)
    const text = unitWarning(option, value)
    if (text) return { option, text: `${text}, or '${value}ms' if you mean that` }
  }
  return undefined
}

/** Prints a {@link unitWarning} for a call, once per process. A call must not fail for it, because its number may be computed. */
export const printShortWarning = (warning: string | undefined): void => {
  if (warning !== undefined) warnOnce('SOJOURN_SHORT_TIMEOUT', warning)
}
