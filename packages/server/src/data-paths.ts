/** The layout of a server's data directory: where it keeps the store, the member list and its other files. */
import { join } from 'node:path'
import { holdsSessions, IN_MEMORY } from '@sojourn/store'
import { isThere } from './files.js'

/** Paths in the directory that `data` names. */
export interface DataPaths {
  /** The replica's store. */
  readonly store: string
  /** The file of regions added and removed at run time. Like the following, it is undefined for `:memory:`. */
  readonly members: string | undefined
  /** A marker file that exists while a restored store has not caught up yet. */
  readonly restored: string | undefined
  /** The file with the session figures of the last eight days. */
  readonly history: string | undefined
}

/**
 * If an app created the directory, its store is at the top level, and the server continues to use it.
 * @example dataPathsIn('/var/lib/sojourn').store // '/var/lib/sojourn/store'
 */
export const dataPathsIn = (data: string): DataPaths => {
  if (data === IN_MEMORY) return { store: IN_MEMORY, members: undefined, restored: undefined, history: undefined }
  const subdirectory = join(data, 'store')
  const isAppDirectory = !isThere(subdirectory) && holdsSessions(data)
  return {
    store: isAppDirectory ? data : subdirectory,
    members: join(data, 'members.json'),
    restored: join(data, 'restored.json'),
    history: join(data, 'history.json'),
  }
}
