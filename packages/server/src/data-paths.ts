/** The layout of a server's data directory: where it keeps the store, the member list and its other files. */
import { join } from 'node:path'
import { holdsSessions, IN_MEMORY } from '@sojourn/store'
import { pathExists } from './files.js'

/** Paths in the directory that `data` names. */
export interface DataPaths {
  readonly store: string
  /** The file of regions added and removed at run time. All paths but `store` are undefined for `:memory:`. */
  readonly membersFile?: string
  /** A marker file that exists while a restored store has not caught up yet. */
  readonly restoredMarker?: string
  /** The file with the session counts of the last eight days, for the console's charts. */
  readonly historyFile?: string
}

/**
 * Returns the paths in a data directory. If an app created it, the store is the directory itself, not `store/`.
 * @example dataPathsIn('/var/lib/sojourn').store // '/var/lib/sojourn/store'
 */
export const dataPathsIn = (data: string): DataPaths => {
  if (data === IN_MEMORY) return { store: IN_MEMORY }
  const subdirectory = join(data, 'store')
  const isAppDirectory = !pathExists(subdirectory) && holdsSessions(data)
  return {
    store: isAppDirectory ? data : subdirectory,
    membersFile: join(data, 'members.json'),
    restoredMarker: join(data, 'restored.json'),
    historyFile: join(data, 'history.json'),
  }
}
