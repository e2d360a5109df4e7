/** Parses, builds and validates JSON pointers (RFC 6901), by which edits and options name the fields of a session. */
import { SojournError } from '../../base/errors/errors.js'
import { formatValue } from '../../base/errors/wording.js'
import type { OptionRule } from '../../base/options/options.js'
import { utf8Length } from '../../base/ports/platform.js'

/** `''` is the whole data, `/cart/items` a field two levels down. */
export type Pointer = string

/** Assigning this key would replace an object's prototype. `constructor` and `prototype` just become own keys. */
const RESERVED_KEY = '__proto__'

/** Returns the reason why a key is invalid, or undefined. */
export const segmentFault = (segment: string): string | undefined =>
  segment === RESERVED_KEY
    ? `the key ${JSON.stringify(segment)} is reserved`
    : segment.isWellFormed()
      ? undefined
      : 'a key is not well-formed Unicode (a lone surrogate)'

const escapeSegment = (segment: string): string =>
  segment.includes('~') || segment.includes('/') ? segment.replaceAll('~', '~0').replaceAll('/', '~1') : segment

export const childOf = (parent: Pointer, segment: string): Pointer => `${parent}/${escapeSegment(segment)}`

export const parentOf = (pointer: Pointer): Pointer => pointer.slice(0, pointer.lastIndexOf('/'))

const unescapeSegment = (raw: string): string =>
  raw.includes('~') ? raw.replaceAll('~1', '/').replaceAll('~0', '~') : raw

/** The segments of a pointer, from the top down. */
export const keysOf = (pointer: Pointer): string[] => {
  // Fast path for top-level fields.
  if (pointer[0] === '/' && !pointer.includes('/', 1) && !pointer.includes('~')) return [pointer.slice(1)]
  return pointer.split('/').slice(1).map(unescapeSegment)
}

/** A set of pointers, in which `*` matches any key or element. */
export interface PointerSet {
  has(pointer: Pointer): boolean
}

/** Compiles pointers into a set. Returns undefined for an empty list. */
export const pointerSet = (pointers: readonly Pointer[] = []): PointerSet | undefined => {
  if (pointers.length === 0) return undefined
  const exact = new Set(pointers)
  const patterns = pointers.filter((pointer) => pointer.includes('/*')).map((pointer) => pointer.split('/'))
  if (patterns.length === 0) return exact
  return {
    has(pointer) {
      const keys = pointer.split('/')
      const matches = (pattern: readonly string[]) =>
        pattern.length === keys.length && pattern.every((segment, at) => segment === '*' || segment === keys[at])
      return exact.has(pointer) || patterns.some(matches)
    },
  }
}

/** True if the set has the pointer, or that of an enclosing object or array. */
export const isAtOrBelow = (set: PointerSet, pointer: Pointer): boolean =>
  set.has(pointer) || (pointer !== '' && isAtOrBelow(set, parentOf(pointer)))

/** A server would refuse longer pointers. */
export const MAX_POINTER_BYTES = 64 * 1_024

/** Returns the reason why a value is not a pointer to a field, or undefined. */
export const pointerFault = (pointer: unknown): string | undefined => {
  if (typeof pointer !== 'string') return 'a JSON pointer is a string'
  if (utf8Length(pointer) > MAX_POINTER_BYTES) return `a JSON pointer has at most ${MAX_POINTER_BYTES} bytes`
  if (!pointer.startsWith('/')) return 'a JSON pointer to a field starts with "/"'
  if (/~(?![01])/.test(pointer)) return 'a JSON pointer spells "~" as "~0" and "/" in a key as "~1"'
  for (const raw of pointer.slice(1).split('/')) {
    const fault = segmentFault(unescapeSegment(raw))
    if (fault) return fault
  }
  return undefined
}

/** Interns valid keys. Most sessions have the same fields, so records can share the strings. */
const interned = new Map<string, string>()
const MAX_INTERNED = 4_096
const MAX_INTERNED_CHARS = 64

/** Returns the shared string for a key from a disk or socket; undefined if {@link segmentFault} finds it invalid. */
export const internSegment = (text: string): string | undefined => {
  const shared = interned.get(text)
  if (shared !== undefined) return shared
  if (segmentFault(text) !== undefined) return undefined
  if (text.length <= MAX_INTERNED_CHARS) {
    if (interned.size >= MAX_INTERNED) interned.clear()
    interned.set(text, text)
  }
  return text
}

/** @throws INVALID_DATA */
export const checkPointer = (pointer: string): Pointer => {
  const fault = pointerFault(pointer)
  if (fault) throw new SojournError('INVALID_DATA', `${formatValue(pointer)}: ${fault}`, { path: String(pointer) })
  return pointer
}

// The rule of the options that name fields, such as `merge`.

/**
 * Accepts an array of JSON pointers.
 * @throws INVALID_DATA for an invalid one, like all calls that take a pointer
 * @param acceptsRoot true if `''`, the whole session, is allowed
 */
export const pointersRule = (
  example: string,
  acceptsRoot = false,
): OptionRule<readonly string[], readonly string[]> => ({
  allowed: `an array of JSON pointers, such as ['${example}']`,
  allowedText: `JSON pointers, such as ${example}, separated by commas`,
  type: 'readonly string[]',
  kind: 'list',
  takes: (value, option) => {
    if (!Array.isArray(value)) return false
    const at = value.findIndex((pointer) => pointerFault(pointer) !== undefined && !(acceptsRoot && pointer === ''))
    if (at < 0) return true
    const pointer: unknown = value[at]
    throw new SojournError('INVALID_DATA', `${option}[${at}]: ${pointerFault(pointer)}`, {
      path: String(pointer),
      option,
    })
  },
})
