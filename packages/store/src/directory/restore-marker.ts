/**
 * `sojourn restore` leaves a *restore marker*, a file in or beside the store, because the restored sessions may have
 * been logged out since the backup. These functions locate the marker, and keep an app from opening such a store.
 */
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { optionError } from '@sojourn/core/internal'
import { SERVER_STORE } from './layout.js'

/**
 * Returns the path of the marker, even if there is none. It is in the directory, unless a server has one beside it.
 * @example restoreMarkerOf('./data/eu') // 'data/eu/restored.note'
 */
export const restoreMarkerOf = (location: string): string => {
  const paths = existsSync(location) ? [resolve(location), realpathSync(location)] : [resolve(location)]
  const markers = paths.flatMap((path) => (basename(path) === SERVER_STORE ? join(dirname(path), 'restored.json') : []))
  return markers.find((marker) => existsSync(marker)) ?? join(location, 'restored.note')
}

/**
 * Refuses a restored store, for a program that has no peers to wait for.
 * @example refuseRestored('/var/lib/sojourn/store')
 * @throws INVALID_OPTION
 */
export const refuseRestored = (location: string): void => {
  const marker = restoreMarkerOf(location)
  if (!existsSync(marker)) return
  throw optionError(
    'location',
    `location is ${JSON.stringify(resolve(location))}, which was restored from a backup, so sessions that were logged out since would be live again. ` +
      `An app that calls openRegion with peers fetches their logouts before it serves, and so does \`sojourn serve --data ${dirname(marker)}\`. ` +
      `Without peers, those logouts are lost. To accept that, remove ${marker}, or restore with --dangerously-serve-at-once`,
  )
}
