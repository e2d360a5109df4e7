/** Formats values and names for error messages without revealing secrets, and suggests corrections for typos. */
import { isThenable } from '../task.js'

const MAX_SHOWN_CHARS = 200
/** Shorter than any secret. Longer strings under an unknown name could be secrets, and are not shown. */
const MAX_UNKNOWN_CHARS = 15
/** A name may have one typo per this many characters. In shorter names, only the case may differ. */
const CHARS_PER_TYPO = 3

/** Quotes an untrusted name, so that it cannot be read as part of the sentence. */
export const quoted = (name: string): string => JSON.stringify(name)

/** Formats names as `"eu", "us"`. */
export const quotedList = (names: readonly string[]): string => names.map(quoted).join(', ')

/** Formats a value for an error: scalars with at most 200 characters, everything else by its type. */
export const formatValue = (value: unknown): string => {
  if (typeof value === 'string') return JSON.stringify(withoutPassword(value).slice(0, MAX_SHOWN_CHARS))
  if (typeof value === 'bigint') return `${value}n`
  return kindOf(value)
}

/** Like {@link formatValue}, for values that may be secrets, ids or session data: shows only the length of a string. */
export const maskedValue = (value: unknown): string =>
  typeof value === 'string'
    ? `a string of ${value.length} characters${value.isWellFormed() ? '' : ', with half of a surrogate pair'}`
    : kindOf(value)

/** Formats the value of an unknown option. Long strings are masked, because they could be secrets. */
export const formatUnknownValue = (value: unknown): string =>
  typeof value === 'string' && value.length > MAX_UNKNOWN_CHARS ? maskedValue(value) : formatValue(value)

/** Keys and tokens have a long run of mixed letters and digits, or many capitals in Base64. */
const RANDOM_TEXT = /(?=[a-z]{0,64}[A-Z\d])[A-Za-z\d]{16}|^(?=(?:[a-z\d+/]*[A-Z]){6})[A-Za-z\d+/]+=*$/

/** True for a text that is long enough for a secret, unless it reads like a path or an address. */
export const mayBeSecret = (text: string): boolean => {
  const shown = withoutPassword(text).slice(0, MAX_SHOWN_CHARS)
  return text.length > MAX_UNKNOWN_CHARS && (RANDOM_TEXT.test(shown) || !/[/\\]|\.\w/.test(shown))
}

/** Formats the refused value of an option or a flag, where somebody may have put a secret by mistake. */
export const formatSetting = (value: unknown): string =>
  typeof value === 'string' && mayBeSecret(value) ? maskedValue(value) : formatValue(value)

const kindOf = (value: unknown): string => {
  if (typeof value === 'function') return 'a function'
  if (typeof value === 'symbol') return 'a symbol'
  if (typeof value !== 'object' || value === null) return Object.is(value, -0) ? '-0' : String(value)
  if (Array.isArray(value)) return 'an array'
  if (isThenable(value)) return 'a promise that was not awaited'
  if (Object.prototype.toString.call(value) === '[object Date]') return 'a Date'
  if (ArrayBuffer.isView(value)) return 'bytes'
  return 'an object'
}

/** Masks the credentials in a URL, even a mistyped one, and any `password=` parameter. */
export const withoutPassword = (text: string): string => {
  // Search only up to the last `@`. Otherwise the regular expression would backtrack from every colon.
  const end = text.lastIndexOf('@') + 1
  const masked = text.slice(0, end).replace(/(:\/\/?|\/\/|:(?![\\/])).*@/s, '$1…@') + text.slice(end)
  return masked.replace(/(password\s*=\s*).*/is, '$1…')
}

/** Returns the name that was probably meant, allowing for a different case and a few typos, or undefined. */
export const nearestName = (name: string, names: Iterable<string>): string | undefined => {
  const wanted = name.toLowerCase()
  let nearest: string | undefined
  let bestDistance = Math.floor(wanted.length / CHARS_PER_TYPO) + 1
  for (const candidate of names) {
    if (Math.abs(candidate.length - wanted.length) >= bestDistance) continue
    const distance = editDistance(wanted, candidate.toLowerCase())
    if (distance >= bestDistance) continue
    bestDistance = distance
    nearest = candidate
  }
  return nearest
}

/** The number of letters to add, remove, change or swap (optimal string alignment distance). */
const editDistance = (a: string, b: string): number => {
  let twoRowsUp: number[] = []
  let previousRow = Array.from({ length: b.length + 1 }, (_, index) => index)
  for (let i = 1; i <= a.length; i++) {
    const row = [i]
    for (let j = 1; j <= b.length; j++) {
      const substitutionCost = previousRow[j - 1]! + (a[i - 1] === b[j - 1] ? 0 : 1)
      const isSwap = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]
      const swapCost = isSwap ? twoRowsUp[j - 2]! + 1 : substitutionCost
      row.push(Math.min(previousRow[j]! + 1, row[j - 1]! + 1, substitutionCost, swapCost))
    }
    twoRowsUp = previousRow
    previousRow = row
  }
  return previousRow[b.length]!
}
