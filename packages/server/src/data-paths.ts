/** The layout of a server's data directory. */
import { join } from 'node:path'
import { holdsSessions, IN_MEMORY } from '@sojourn/store'
import { isThere } from './files.js'

/** Paths in the directory that `data` names. */
export interface DataPaths {
  /** The replica's store. */
  readonly store: string
  /** Regions added and removed at run time; undefined if they are not stored. */
  readonly members: string | undefined
  /** Exists while a restored store has not caught up yet. */
  readonly restored: string | undefined
  /** Session figures of the last eight days. */
  readonly history: string | undefined
}

/**
 * If an app created the directory, its store is at the top level, and the server continues to use it.
 * @example placesIn('/var/lib/sojourn').store // '/var/lib/sojourn/store'
 */
export const dataPathsIn = (data: string): DataPaths => {
  if (data === IN_MEMORY) return { store: IN_MEMORY, members: undefined, restored: undefined, history: undefined }
  const below = join(data, 'store')
  const isApp = !isThere(below) && holdsSessions(data)
  return {
    store: isApp ? data : below,
    members: join(data, 'members.json'),
    restored: join(data, 'restored.json'),
    history: join(data, 'history.json'),
  }
}
