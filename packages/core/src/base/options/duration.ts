/** Parses durations such as `'30m'` for options, and warns about numbers that were probably meant in another unit. */
import { invalidOption } from '../errors/errors.js'
import { warnOnce } from '../errors/warning.js'
import { formatSetting } from '../errors/wording.js'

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
