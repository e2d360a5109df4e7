/** Redis-style glob patterns (`*`, `?`, `[a-z]`, `[^a]` and `\`), for `KEYS`, `SCAN` and the keyspace settings. */
import { type ByteString, bytesOf } from './values.js'

export type Matcher = (key: ByteString) => boolean

const TOKENS = /\\.|\[(?:\\.|[^\]\\])*\]?|./gs
const RANGES = /\\(.)|([^\]])(?:-([^\]]))?/gs

/** Returns the matcher for a token that stands for one character, or undefined for `*`. */
const charMatcherOf = (token: string): Matcher | undefined => {
  if (token === '*') return undefined
  if (token === '?') return () => true
  if (token[0] !== '[') return (char) => char === token.at(-1)
  const isNegated = token[1] === '^'
  const ranges = [...token.slice(isNegated ? 2 : 1).matchAll(RANGES)].map(([, escaped, from = escaped, to = from]) =>
    [from, to].sort(),
  )
  return (char) => ranges.some(([from, to]) => from! <= char && char <= to!) !== isNegated
}

/** Compiles a pattern. It backtracks only to the last `*`, whereas a regular expression could take exponential time. */
export const compileGlob = (pattern: ByteString): Matcher => {
  // Fast path for `prefix*suffix`.
  const [singleStarMatch, head = '', tail = ''] = /^([^*?[\\]*)\*([^*?[\\]*)$/.exec(pattern) ?? []
  if (singleStarMatch)
    return (key) => key.length >= head.length + tail.length && key.startsWith(head) && key.endsWith(tail)
  const steps = (pattern.match(TOKENS) ?? []).map(charMatcherOf)
  return (key) => {
    // On a mismatch, let the last `*` absorb one more character, and resume with the step after it.
    let step = 0
    let index = 0
    let afterStar = -1
    let starEnd = 0
    while (index < key.length) {
      if (step < steps.length && steps[step] === undefined) [afterStar, starEnd] = [++step, index]
      else if (steps[step]?.(key[index]!)) [step, index] = [step + 1, index + 1]
      else if (afterStar < 0) return false
      else [step, index] = [afterStar, ++starEnd]
    }
    return steps.slice(step).every((matcher) => matcher === undefined)
  }
}

/** Matches keys that fit any of the patterns. These come from the settings, so they are text rather than bytes. */
export const matchAnyOf = (patterns: readonly string[]): Matcher => {
  const matchers = patterns.map((pattern) => compileGlob(bytesOf(pattern)))
  return (key) => matchers.some((matches) => matches(key))
}
