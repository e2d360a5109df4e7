/** Validates a custom storage engine (`ports.storage`), so that a missing function gives a clear error at open. */
import { refuseOption, type Storage, type StorageEngine } from '@sojourn/core/internal'

const JOURNAL_METHODS = ['append', 'sync', 'read', 'drop']
const ROWS_METHODS = ['get', 'write', 'scan']

const missingMethods = (part: unknown, names: readonly string[]): readonly string[] =>
  names.filter((name) => typeof (part as Record<string, unknown> | null | undefined)?.[name] !== 'function')

/** Wraps an engine, so that opening it checks for the required functions. */
export const withMethodCheck = (engine: StorageEngine): StorageEngine => ({
  async open(location, region, options) {
    const storage = (await engine.open(location, region, options)) as Partial<Storage> | undefined
    const missingNames = [
      ...missingMethods(storage?.journal, JOURNAL_METHODS).map((name) => `journal.${name}`),
      ...missingMethods(storage?.rows, ROWS_METHODS).map((name) => `rows.${name}`),
      ...missingMethods(storage, ['close']),
    ]
    if (missingNames.length === 0) return storage as Storage
    if (!missingNames.includes('close')) await storage!.close!()
    return refuseOption(
      'ports.storage',
      `the storage that its open() returns lacks the functions ${missingNames.join(', ')}. See the type \`Storage\` of sojourn`,
    )
  },
})
