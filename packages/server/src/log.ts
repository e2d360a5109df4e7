/** The server's logger. It writes JSON lines. */
import { systemClock } from '@sojourn/core/internal'

const LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'] as const
type Level = (typeof LEVELS)[number]

/** Writes one line. Messages are constant, with the variable parts in fields, so that lines can be counted. */
interface LogMethod {
  (fields: object, message: string): void
  (message: string): void
}

export type Logger = { readonly [level in Level]: LogMethod }

/** A JSON replacer for bigints and errors. `value` has passed through `toJSON`, so it looks at the original. */
function jsonReplacer(this: { readonly [name: string]: unknown }, name: string, value: unknown): unknown {
  const original = this[name]
  if (typeof original === 'bigint') return String(original)
  if (!(original instanceof Error)) return value
  const { name: type, message, stack, cause, errors } = original as AggregateError
  const fields: Record<string, unknown> = { type, message, stack, cause, errors }
  // Includes inherited fields, such as the code of a SojournError.
  for (const field in original) fields[field] = original[field as keyof Error]
  return fields
}

const serializeLine = (base: object, fields: object, message: object): string => {
  try {
    return JSON.stringify({ ...base, ...fields, ...message }, jsonReplacer)
  } catch {
    // The fields are cyclic. Only stacks are shown, because other values could be secret.
    const safeFields = Object.entries(fields).map(([name, value]) => [name, value instanceof Error ? value.stack : '…'])
    return JSON.stringify({ ...base, ...Object.fromEntries(safeFields), ...message })
  }
}

/**
 * Writes JSON lines to standard output. Writes are synchronous, so no line is lost when the process exits.
 * @param level the lowest level that is written; `silent` disables the log
 * @example
 * const log = openLog('info', 'eu')
 * log.info({ port: 7401 }, 'listening')
 */
export const openLog = (
  level: string,
  region: string,
  destination: { write(line: string): unknown } = process.stdout,
): Logger => {
  const write = (lineLevel: Level, first: object | string, message?: string): void => {
    if (level === 'silent' || LEVELS.indexOf(lineLevel) < LEVELS.indexOf(level as Level)) return
    const commonFields = { level: lineLevel, time: new Date(systemClock.now()).toISOString(), region }
    const [fields, msg] = typeof first === 'string' ? [{}, first] : [first, message]
    destination.write(`${serializeLine(commonFields, fields, { msg })}\n`)
  }
  return Object.fromEntries(LEVELS.map((name) => [name, write.bind(undefined, name)])) as Logger
}
