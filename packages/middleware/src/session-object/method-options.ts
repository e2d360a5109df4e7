/** Checks the options of a session's methods `save`, `destroy` and `reload`, with which a handler chooses a quorum. */
import {
  CALL_OPTIONS,
  checkOptions,
  isPlainObject,
  optionTable,
  type ReadOptions,
  refuseOption,
} from '@sojourn/core/internal'

/** The options of `session.reload`. */
export type ReloadOptions = Pick<ReadOptions, 'read' | 'timeout'>

const { read, timeout } = CALL_OPTIONS.ReadOptions
const WRITE_TABLE = optionTable(CALL_OPTIONS.WriteOptions)
const TABLES = { save: WRITE_TABLE, destroy: WRITE_TABLE, reload: optionTable({ read, timeout }) }

const LEVEL_NAMES: readonly unknown[] = ['local', 'majority', 'all']

/**
 * Returns the options in a method's first argument, or undefined if it has none. Other values are ignored, because apps
 * pass an id to `destroy`, or use `save` as a listener. A bare level, as in `save('all')`, is refused.
 *
 * Methods throw this error, and do not reject with it, because apps often neither await them nor read the error of
 * their callback.
 * @throws INVALID_OPTION
 */
export const methodOptions = (method: keyof typeof TABLES, argument: unknown): object | undefined => {
  if (!isPlainObject(argument) && !LEVEL_NAMES.includes(argument)) return undefined
  const table = TABLES[method]
  // The message of `checkOptions` would show the value, which may be data of the session, or its id.
  const unknownName = isPlainObject(argument) ? Object.keys(argument).find((name) => !table.rules.has(name)) : undefined
  if (unknownName !== undefined) {
    const advice = method === 'save' ? '. To store a field, assign it to the session, and then call save()' : ''
    refuseOption(unknownName, `session.${method}() takes only { ${[...table.rules.keys()].join(', ')} }${advice}`)
  }
  checkOptions(argument, table, method)
  const options = { ...(argument as object) }
  return Object.values(options).some((value) => value !== undefined) ? options : undefined
}
