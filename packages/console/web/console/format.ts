/** Formats numbers, sizes, durations and times for the console. A missing value is shown as a dash. */
import { SHORT_HANDLE_DIGITS } from '@sojourn/wire/edge'

const orDash = (format: (value: number) => string) => (value: number | null | undefined) =>
  value === undefined || value === null ? '–' : format(value)

const digits = (value: number) =>
  value.toLocaleString('en', {
    ...(Math.abs(value) < 10 ? { maximumSignificantDigits: 2 } : { maximumFractionDigits: 0 }),
    signDisplay: 'negative',
  })

/** Returns a formatter that picks the largest unit that fits. @param units the size of each unit, smallest first */
const scaled = (units: Record<string, number>) =>
  orDash((value) => {
    const all = Object.entries(units)
    const [unit, size] = all.findLast(([, size]) => size <= Math.abs(value)) ?? all[0]!
    return `${digits(value / size)}\u00a0${unit}`
  })

export const number = orDash(digits)
export const bytes = scaled({ B: 1, kB: 1e3, MB: 1e6, GB: 1e9, TB: 1e12 })
export const duration = scaled({ ms: 1, s: 1e3, min: 6e4, h: 36e5, d: 864e5 })

export const count = (value: number, noun: string): string => `${digits(value)} ${noun}${value === 1 ? '' : 's'}`

export const shortHandle = (handle: string): string => handle.slice(0, SHORT_HANDLE_DIGITS)

export const list = (names: readonly string[]): string => new Intl.ListFormat('en').format(names)

const dated = (options: Intl.DateTimeFormatOptions) =>
  orDash(new Intl.DateTimeFormat('en', { hourCycle: 'h23', ...options }).format)

export const timeOfDay = dated({ timeStyle: 'medium' })
export const dateTime = dated({ dateStyle: 'medium', timeStyle: 'long' })

export const relative = orDash((time) => {
  const ms = Math.round((time - Date.now()) / 1_000) * 1_000
  return Math.abs(ms) < 5_000 ? 'just now' : ms < 0 ? `${duration(-ms)} ago` : `in ${duration(ms)}`
})

/** Turns a server's message into a sentence. It capitalizes only common words, so that names keep their case. */
export const sentence = (text: string): string =>
  text
    .replace(/^(the|this|that|there|its?|an?|no|only) /, (word) => word[0]!.toUpperCase() + word.slice(1))
    .replace(/(?<![.?])$/, '.')
