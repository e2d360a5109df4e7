/**
 * Flash messages, which a request stores for the next page. Each message is a separate field of the session, so
 * concurrent requests do not overwrite each other's.
 */
import { format } from 'node:util'
import { isPlainObject, type Random } from '@sojourn/core/internal'

const FIELD = '_flash'
/** A message's key is its time in base 36 plus a random suffix, so keys sort by time. */
const TIME_CHARS = 9
const RANDOM_BYTES = 6

type Fields = Record<string, unknown>

/** Messages by kind, in the format of connect-flash. */
export type FlashMessages = Record<string, unknown[]>

export const isMessages = (value: unknown): value is FlashMessages =>
  isPlainObject(value) && Object.values(value).every(Array.isArray)

const objectIn = (fields: Fields | undefined, key: string): Fields | undefined =>
  fields && Object.hasOwn(fields, key) && isPlainObject(fields[key]) ? fields[key] : undefined

/**
 * Adds a message, a list of messages, or a format string with its values.
 * @returns the number of messages of that kind
 */
export const addFlash = (
  data: Fields,
  kind: string,
  given: readonly unknown[],
  now: number,
  random: Random,
): number => {
  const kinds = objectIn(data, FIELD) ?? {}
  const messages = objectIn(kinds, kind) ?? {}
  const latest = Object.keys(messages).sort().at(-1)
  // Go past the latest key, so that order holds within one millisecond, and on a process whose clock is behind.
  let time = Math.max(Math.floor(now), Number.parseInt(latest?.slice(0, TIME_CHARS) ?? '0', 36) + 1 || 0)
  const suffix = Buffer.from(random.bytes(RANDOM_BYTES)).toString('hex')
  for (const message of given.length > 1 ? [format(...given)] : given.flat())
    messages[(time++).toString(36).padStart(TIME_CHARS, '0') + suffix] = message
  data[FIELD] = Object.defineProperty(kinds, kind, {
    value: messages,
    configurable: true,
    enumerable: true,
    writable: true,
  })
  return Object.keys(messages).length
}

/** Removes and returns the messages of a kind, oldest first. Their object stays, since others may be adding to it. */
export const takeFlash = (data: Fields, kind: string): unknown[] => {
  const messages = objectIn(objectIn(data, FIELD), kind) ?? {}
  return Object.keys(messages)
    .sort()
    .map((key) => {
      const message = messages[key]
      delete messages[key]
      return message
    })
}

/** Returns the kinds that have or have had messages. */
export const flashKinds = (data: Fields): string[] => Object.keys(objectIn(data, FIELD) ?? {})

const FUNCTION_METHODS = new Set<unknown>(['call', 'apply', 'bind'])

/**
 * Returns a proxy that acts as both a function and an object. Some apps call `session.flash` as a method, while others
 * keep their messages in it, after `session.flash ||= {}`.
 * @param changed called before a field of the object is set
 */
export const methodWithFields = (
  method: (...args: never[]) => unknown,
  fields: Fields,
  changed: () => void,
): object => {
  const setField = (key: string | symbol, descriptor: PropertyDescriptor) => {
    changed()
    return Reflect.defineProperty(fields, key, descriptor)
  }
  return new Proxy(method, {
    get(_, key) {
      if (key in fields) return fields[key as string]
      if (key === 'toJSON') return () => fields
      return FUNCTION_METHODS.has(key) ? Reflect.get(method, key) : undefined
    },
    set: (_, key, value) => setField(key, { value, configurable: true, enumerable: true, writable: true }),
    defineProperty: (_, key, descriptor) => setField(key, descriptor),
    deleteProperty: (_, key) => Reflect.deleteProperty(fields, key),
    has: (_, key) => key in fields,
    ownKeys: () => Reflect.ownKeys(fields),
    getOwnPropertyDescriptor: (_, key) => Reflect.getOwnPropertyDescriptor(fields, key),
  })
}
