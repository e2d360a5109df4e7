/**
 * Formats and parses positions in a region's event stream, from which a reader or a replay can resume. The text form is
 * `region:time:shard.entry.index:…`, such as `eu:1700000000000:3.120.0`. Operators may also give a time or a duration.
 */
import { durationMs, formatValue, refuseOption } from '@sojourn/core/internal'

/** Locates an event in a shard: the number of its journal entry, and its index in that entry. */
export interface EventOffset {
  readonly entry: number
  readonly index: number
}

/** A position in the event stream. Each shard is read from its offset in `places`, or otherwise from `time`. */
export interface EventPosition {
  /** Milliseconds since the epoch. 0: the oldest event. Undefined: the present. */
  readonly time?: number | undefined
  readonly places: { readonly [shard: number]: EventOffset }
}

/** Caches the last prefix, because many entries share a millisecond and formatting is slow. */
let lastPrefix = { region: '', time: 0, text: '' }

/** Returns the prefix that the positions of one journal entry's events share. The caller appends the index. */
export const positionPrefix = (region: string, time: number, shard: number, entry: number): string => {
  if (time !== lastPrefix.time || region !== lastPrefix.region)
    lastPrefix = { region, time, text: `${positionText(region, { time, places: {} })}:` }
  return `${lastPrefix.text}${shard}.${entry}.`
}

export const positionText = (region: string, { time, places }: EventPosition): string =>
  [
    encodeURIComponent(region),
    Math.floor(time ?? 0),
    ...Object.entries(places).map(([shard, { entry, index }]) => `${shard}.${entry}.${index}`),
  ].join(':')

const POSITION = /^([^:]+):(\d{1,15})((?::\d{1,3}\.[1-9]\d{0,14}\.\d{1,9})*)$/
const DATE = /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(?: ?(?:Z|UTC)| ?([-+ ])(\d\d):?(\d\d))?)?$/i

/** Parses an ISO date, in UTC if it has no offset. A space may stand for "+", as it does in an unescaped query. */
const parseDate = (text: string): number | undefined => {
  const [, day, timeOfDay = '00:00', sign, hours, minutes] = DATE.exec(text) ?? []
  const time = Date.parse(`${day}T${timeOfDay}${sign ? `${sign === '-' ? '-' : '+'}${hours}:${minutes}` : 'Z'}`)
  // `Date.parse` accepts February 30 as a day in March.
  return Number.isNaN(time) || !new Date(day!).toISOString().startsWith(day!) ? undefined : time
}

/** Parses a date, a Unix time, or a duration before `now`. Returns undefined for anything else. */
export const parseTime = (text: string, now: number): number | undefined => {
  if (/^(start|earliest|beginning|0)$/i.test(text)) return 0
  if (/^\d{10}$/.test(text)) return 1_000 * Number(text)
  if (/^\d+$/.test(text)) return text.length === 13 ? Number(text) : undefined
  const agoMs = durationMs(text.replace(/^-| ago$/, ''))
  return agoMs === undefined ? parseDate(text) : now - agoMs
}

/**
 * Parses a position, a time, or a duration before `now`. From another region's position, only the time is used.
 * @example parsePosition('15m', 'eu', clock.now())
 * @throws INVALID_OPTION
 */
export const parsePosition = (input: string, region: string, now: number): EventPosition => {
  const text = input.trim()
  if (text === 'now') return { places: {} }
  const time = parseTime(text, now)
  if (time !== undefined) return { time: Math.max(0, time), places: {} }
  const [, encodedRegion, timeText, offsetsText] = POSITION.exec(text) ?? []
  if (!offsetsText)
    return refuseOption(
      'from',
      `${formatValue(input)} is neither a position nor a time. Give the position of an event, a time such as 2026-12-24T18:00:00Z, a duration such as 15m, start, or now`,
    )
  const offsets = (encodedRegion === encodeURIComponent(region) ? offsetsText.slice(1).split(':') : []).map((offset) =>
    offset.split('.').map(Number),
  )
  return {
    time: Number(timeText),
    places: Object.fromEntries(offsets.map(([shard, entry, index]) => [shard, { entry, index }])),
  }
}
