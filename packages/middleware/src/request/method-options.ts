/** Checks the options of a session's methods `save`, `destroy` and `reload`, with which a handler chooses a quorum. */
import {
  CALL_OPTIONS,
  checkOptions,
  isPlainObject,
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

/** Reports a wrong option in a warning, because the methods' promises are often not awaited. */
export const warnOfOption = (method: string, problem: string): void =>
  warnOnce(`SOJOURN_METHOD_OPTION: ${method}`, `session.${method}() got a wrong option: ${problem}`)

/**
 * Returns the options in a method's first argument, or undefined if it has none. Other values are ignored, because apps
 * pass an id to `destroy`, or use `save` as a listener. A bare level, as in `save('all')`, is refused.
 * @throws INVALID_OPTION
 */
export const methodOptions = (method: keyof typeof TABLES, argument: unknown): object | undefined => {
  if (!isPlainObject(argument) && !LEVEL_NAMES.includes(argument)) return undefined
  try {
    checkOptions(argument, TABLES[method], method)
  } catch (error) {
    // The error's message shows the value, which may be a session's id.
    warnOfOption(
      method,
      `check ${(error as SojournError).option}. It takes { ${[...TABLES[method].rules.keys()].join(', ')} }`,
    )
    throw error
  }
  const options = { ...(argument as object) }
  return Object.values(options).some((value) => value !== undefined) ? options : undefined
}
