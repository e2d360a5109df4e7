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
 * compiler refuses other strings, such as `'5 fortnights'`. Strings from run time need a cast, and are checked on use.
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

interface Timeouts {
  readonly idleTimeout?: unknown
  readonly maxLifetime?: unknown
}

/** Returns a warning for a timeout of a few milliseconds, which would silently log everybody out. */
export const shortTimeoutWarning = ({ idleTimeout, maxLifetime }: Timeouts): string | undefined => {
  if (isShort(idleTimeout)) return warningText('idleTimeout', idleTimeout)
  return isShort(maxLifetime) ? warningText('maxLifetime', maxLifetime) : undefined
}

interface Periods {
  readonly events?: unknown
  readonly erasureInterval?: unknown
}

/** Like {@link shortTimeoutWarning}, for options that would make a region constantly drop events or rewrite files. */
export const shortPeriodWarning = ({ events, erasureInterval }: Periods): string | undefined => {
  const { retainFor, takeoverAfter } = Object(events)
  const periods = { erasureInterval, 'events.retainFor': retainFor, 'events.takeoverAfter': takeoverAfter }
  const short = Object.entries(periods).find(([, value]) => isShort(value))
  return short && warningText(...short)
}

/** Prints the warning of {@link shortTimeoutWarning} or {@link shortPeriodWarning} once per process. */
export const printShortWarning = (warning: string | undefined): void => {
  if (warning !== undefined) warnOnce('SOJOURN_SHORT_TIMEOUT', warning)
}

const isShort = (value: unknown): value is number => typeof value === 'number' && value < SUSPICIOUSLY_SHORT_MS

const warningText = (option: string, value: number): string =>
  `${option}: ${value} is ${value} milliseconds; for ${value} minutes write '${value}m'`
