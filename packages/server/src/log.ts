/** The server's logger. It writes JSON lines, and implements the small part of pino's interface that Sojourn uses. */
import { format } from 'node:util'
import { systemClock } from '@sojourn/core/internal'

const LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'] as const
type Level = (typeof LEVELS)[number]

/**
 * Writes one line. Sojourn's own messages are constant, with the variable parts in fields, so that lines can be
 * counted. Other programs may use placeholders, as in `util.format`.
 */
interface LogMethod {
  (fields: object, message?: string, ...values: unknown[]): void
  (message: string, ...values: unknown[]): void
}

/** Compatible with pino. */
export type Logger = { readonly [level in Level]: LogMethod } & {
  /** The lowest level that is written. It can be changed at any time. */
  level?: string
  child(fields: object): Logger
}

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

/** Splits the arguments of a log call into fields and message. A lone error supplies its own message. */
const splitArguments = (
  first: object | string,
  rest: readonly unknown[],
): readonly [fields: object, message: readonly unknown[]] => {
  if (typeof first === 'string') return [{}, [first, ...rest]]
  if (!(first instanceof Error)) return [first, rest]
  return [{ err: first }, rest.length > 0 ? rest : [first.message]]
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
  const createLogger = (base: object, minLevel: string): Logger => {
    const write = (lineLevel: Level, first: object | string, ...rest: readonly unknown[]): void => {
      if (logger.level === 'silent' || LEVELS.indexOf(lineLevel) < LEVELS.indexOf(logger.level as Level)) return
      const commonFields = { level: lineLevel, time: new Date(systemClock.now()).toISOString(), ...base }
      const [fields, message] = splitArguments(first, rest)
      destination.write(
        `${serializeLine(commonFields, fields, message[0] === undefined ? {} : { msg: format(...message) })}\n`,
      )
    }
    const logger: Logger = {
      ...(Object.fromEntries(LEVELS.map((name) => [name, write.bind(undefined, name)])) as Record<Level, LogMethod>),
      level: minLevel,
      child: (fields) => createLogger({ ...base, ...fields }, logger.level ?? minLevel),
    }
    return logger
  }
  return createLogger({ region }, level)
}
