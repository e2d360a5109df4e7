/**
 * Flash messages, which a request stores for the next page. Each message is a separate field of the session,
 * `_flash[kind][key]`, so that concurrent requests do not overwrite each other's messages.
 */
import { format } from 'node:util'
import { type Data, isFlashMessages, isPlainObject, type Random } from '@sojourn/core/internal'
import { fieldOf } from '../drafts/snapshot.js'
import { type Fields, ordinaryField } from '../drafts/watched-fields.js'

const FLASH_FIELD = '_flash'
/**
 * The length of the time in a message's key. The time is in base 36, and a random suffix follows, so keys sort by time.
 */
const TIME_CHARS = 9
const RANDOM_BYTES = 6

/** Returns the fields that merge in a save. connect-flash empties its field by an assignment, which must not swallow a concurrent message. */
export const mergedFields = (merge: readonly string[], base: Data, next: Data): readonly string[] =>
  isFlashMessages(fieldOf(next, 'flash')) || isFlashMessages(fieldOf(base, 'flash')) ? [...merge, '/flash'] : merge

const objectFieldOf = (fields: Fields | undefined, key: string): Fields | undefined =>
  fields && Object.hasOwn(fields, key) && isPlainObject(fields[key]) ? fields[key] : undefined

/**
 * Adds a message, a list of messages, or a format string with its values.
 * @returns the number of messages of that kind
 */
export const addFlash = (data: Fields, kind: string, args: readonly unknown[], now: number, random: Random): number => {
  const kinds = objectFieldOf(data, FLASH_FIELD) ?? {}
  const messages = objectFieldOf(kinds, kind) ?? {}
  const latestKey = Object.keys(messages).sort().at(-1)
  // Start after the latest key, so that messages stay in order within one millisecond, or if this clock is behind.
  let time = Math.max(Math.floor(now), Number.parseInt(latestKey?.slice(0, TIME_CHARS) ?? '0', 36) + 1 || 0)
  const suffix = random.bytes(RANDOM_BYTES).toHex()
  for (const message of args.length > 1 ? [format(...args)] : args.flat())
    messages[(time++).toString(36).padStart(TIME_CHARS, '0') + suffix] = message
  data[FLASH_FIELD] = Object.defineProperty(kinds, kind, ordinaryField(messages))
  return Object.keys(messages).length
}

/** Removes and returns a kind's messages, oldest first. Its object stays, as other requests may be adding to it. */
export const takeFlash = (data: Fields, kind: string): unknown[] => {
  const messages = objectFieldOf(objectFieldOf(data, FLASH_FIELD), kind) ?? {}
  return Object.keys(messages)
    .sort()
    .map((key) => {
      const message = messages[key]
      delete messages[key]
      return message
    })
}

/** Returns the kinds that have or have had messages. */
export const flashKinds = (data: Fields): string[] => Object.keys(objectFieldOf(data, FLASH_FIELD) ?? {})

/** The properties of a function that stay available when it also acts as an object. */
const FUNCTION_METHODS = new Set<unknown>(['call', 'apply', 'bind'])

/**
 * Returns a proxy that acts as both a function and an object. Some apps call `session.flash` as a method, while others
 * keep their messages in it, after `session.flash ||= {}`.
 * @param onChange called before a field of the object is set
 */
export const methodWithFields = (
  method: (...args: never[]) => unknown,
  fields: Fields,
  onChange: () => void,
): object => {
  const setField = (key: string | symbol, descriptor: PropertyDescriptor) => {
    onChange()
    return Reflect.defineProperty(fields, key, descriptor)
  }
  return new Proxy(method, {
    get(_, key) {
      if (key in fields) return fields[key as string]
      if (key === 'toJSON') return () => fields
      return FUNCTION_METHODS.has(key) ? Reflect.get(method, key) : undefined
    },
    set: (_, key, value) => setField(key, ordinaryField(value)),
    defineProperty: (_, key, descriptor) => setField(key, descriptor),
    deleteProperty: (_, key) => Reflect.deleteProperty(fields, key),
    has: (_, key) => key in fields,
    ownKeys: () => Reflect.ownKeys(fields),
    getOwnPropertyDescriptor: (_, key) => Reflect.getOwnPropertyDescriptor(fields, key),
  })
}
