/** Flags a region that was restored from a backup. It must not serve yet, because its sessions may have ended since. */
import { optionError, refuseOption, type SharedStorage, SojournError } from '@sojourn/core/internal'
import { refuseRestored } from '@sojourn/store'

export const RESTORED_KEY = 'restored'
const INCOMPLETE = 'incomplete'

/** Records that a restore has begun or, given the time of the backup, that it is complete. */
export const markRestored = async ({ notes }: SharedStorage, takenAt?: number): Promise<void> => {
  if (notes === undefined) return refuseOption('location', 'this database cannot take backups')
  await notes.write(RESTORED_KEY, takenAt === undefined ? INCOMPLETE : `${takenAt}`)
}

/** True until {@link forgetRestored}. @throws STORE_CORRUPT if the restore has not finished */
export const isRestored = async ({ notes }: SharedStorage): Promise<boolean> => {
  const entry = await notes?.read(RESTORED_KEY)
  if (entry === INCOMPLETE)
    throw new SojournError(
      'STORE_CORRUPT',
      'a backup is being restored into the location, or that was interrupted. If so, restore it again into an empty location',
    )
  return entry !== undefined
}

export const forgetRestored = async ({ notes }: SharedStorage): Promise<void> => notes?.write(RESTORED_KEY, undefined)

/**
 * Keeps a process from serving a restored region. Returns true if the region is restored, and the process will wait.
 * @param willWait true for a process that serves nobody until {@link forgetRestored}
 * @throws INVALID_OPTION, STORE_CORRUPT
 */
export const checkRestored = async (storage: SharedStorage, location: string, willWait = false): Promise<boolean> => {
  if (!(await isRestored(storage))) return false
  if (willWait) return true
  // For a directory, this throws an error that names its paths.
  refuseRestored(location)
  throw optionError(
    'location',
    'location is a database that was restored from a backup, so sessions that were logged out since would be live again. ' +
      'Start the app with its option peers: it then fetches their logouts before it serves. ' +
      'Without peers, those logouts are lost. To accept that, restore into an empty location with --dangerously-serve-at-once',
  )
}
