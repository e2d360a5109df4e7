/**
 * `sojourn restore` leaves a *restore note*, a file in or beside the store, because the restored sessions may have been
 * logged out since the backup. These functions locate the note, and keep an app from opening such a store.
 */
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { SojournError } from '@sojourn/core/internal'
import { SERVER_STORE } from './layout.js'

/**
 * Returns the path of the note, even if there is none. It is in the directory, unless a server has one beside it.
 * @example restoredNoteOf('./data/eu') // 'data/eu/restored.note'
 */
export const restoredNoteOf = (location: string): string => {
  const paths = existsSync(location) ? [resolve(location), realpathSync(location)] : [resolve(location)]
  const notes = paths.flatMap((path) => (basename(path) === SERVER_STORE ? join(dirname(path), 'restored.json') : []))
  return notes.find((note) => existsSync(note)) ?? join(location, 'restored.note')
}

/**
 * Refuses a restored store, for a program that has no peers to wait for.
 * @example refuseRestored('/var/lib/sojourn/store')
 * @throws INVALID_OPTION
 */
export const refuseRestored = (location: string): void => {
  const note = restoredNoteOf(location)
  if (!existsSync(note)) return
  throw new SojournError(
    'INVALID_OPTION',
    `location is ${JSON.stringify(resolve(location))}, which was restored from a backup, so sessions that were logged out since would be live again. ` +
      `An app that calls openRegion with peers fetches their logouts before it serves, and so does \`sojourn serve --data ${dirname(note)}\`. ` +
      `Without peers, those logouts are lost. To accept that, remove ${note}, or restore with --dangerously-serve-at-once`,
    { option: 'location' },
  )
}
