/** Checks the options of a session's methods `save`, `destroy` and `reload`, with which a handler chooses a quorum. */
import {
  CALL_OPTIONS,
  checkOptions,
  isPlainObject,
  nearestName,
  optionTable,
  type ReadOptions,
  type SojournError,
  warnOnce,
} from '@sojourn/core/internal'

/** The options of `session.reload`. */
export type ReloadOptions = Pick<ReadOptions, 'read' | 'timeout'>

const { read, timeout } = CALL_OPTIONS.ReadOptions
const WRITE_TABLE = optionTable(CALL_OPTIONS.WriteOptions)
const TABLES = { save: WRITE_TABLE, destroy: WRITE_TABLE, reload: optionTable({ read, timeout }) }

const LEVEL_NAMES: readonly unknown[] = ['local', 'majority', 'all']
const LEVEL_OPTIONS = ['write', 'read']

/** Reports a wrong option in a warning, because the methods' promises are often not awaited. */
export const warnOfOption = (method: string, problem: string): void =>
  warnOnce(`SOJOURN_METHOD_OPTION: ${method}`, `session.${method}() got a wrong option: ${problem}`)

/** True for a field that asks for a quorum, even under a misspelled name. Ignoring it would weaken the call. */
const asksForQuorum = ([name, value]: [string, unknown]): boolean =>
  LEVEL_NAMES.includes(value)
    ? nearestName(name, LEVEL_OPTIONS) !== undefined
    : LEVEL_OPTIONS.includes(name) && Number.isInteger(value)

/** True for an object that was not meant as options, as in `save({ user })`. */
const isData = (argument: object, method: keyof typeof TABLES): boolean => {
  const fields = Object.entries(argument)
  return fields.some(([name]) => !TABLES[method].rules.has(name)) && !fields.some(asksForQuorum)
}

/**
 * Returns the options in a method's first argument, or undefined if it has none. Other values are ignored, because apps
 * pass an id to `destroy`, use `save` as a listener, or give it data. A bare level, as in `save('all')`, is refused.
 * @throws INVALID_OPTION
 */
export const methodOptions = (method: keyof typeof TABLES, argument: unknown): object | undefined => {
  if (!isPlainObject(argument) && !LEVEL_NAMES.includes(argument)) return undefined
  const warn = (problem: string) =>
    warnOfOption(method, `${problem}. It takes { ${[...TABLES[method].rules.keys()].join(', ')} }`)
  if (isPlainObject(argument) && isData(argument, method)) {
    warn('its argument has unknown fields, and is ignored')
    return undefined
  }
  try {
    checkOptions(argument, TABLES[method], method)
  } catch (error) {
    // The error's message shows the value, which may be a session's id.
    warn(`check ${(error as SojournError).option}`)
    throw error
  }
  const options = { ...(argument as object) }
  return Object.values(options).some((value) => value !== undefined) ? options : undefined
}
