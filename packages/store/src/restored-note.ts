/** The note that `sojourn restore` leaves beside a store, because its sessions may have ended since the backup. */
import { existsSync, realpathSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { SojournError } from '@sojourn/core/internal'
import { SERVER_STORE } from './directory-layout.js'

/**
 * The path of the note, whether or not it exists. Undefined unless the directory is the store of a server.
 * @example restoredNoteOf('/var/lib/sojourn/store') // '/var/lib/sojourn/restored.json'
 */
export const restoredNoteOf = (location: string): string | undefined => {
  const paths = existsSync(location) ? [resolve(location), realpathSync(location)] : [resolve(location)]
  const notes = paths.flatMap((path) => (basename(path) === SERVER_STORE ? join(dirname(path), 'restored.json') : []))
  return notes.find((note) => existsSync(note)) ?? notes[0]
}

/**
 * Refuses a restored store: a server waits for its peers first, but an app would serve it at once.
 * @example refuseRestored('/var/lib/sojourn/store')
 * @throws INVALID_OPTION
 */
export const refuseRestored = (location: string): void => {
  const note = restoredNoteOf(location)
  if (note === undefined || !existsSync(note)) return
  throw new SojournError(
    'INVALID_OPTION',
    `location is ${JSON.stringify(resolve(location))}, which was restored from a backup: sessions that ended since would show again. Run \`sojourn serve --data ${dirname(note)}\` ` +
      `until it is ready, for it waits until the peers have reported what ended. To accept ended sessions, remove ${note}`,
    { option: 'location' },
  )
}
