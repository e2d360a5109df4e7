/** Makes a command that root runs act as the app's user, who could not open the files and sockets of root. */
import { accessSync, constants, type Stats, statSync } from 'node:fs'
import { join } from 'node:path'
import { SojournError } from '@sojourn/core/internal'

/** The app has made one of these. The directory itself may be a volume of root. */
const MADE_BY_APP = ['processes', 'region', '']

/** The number of directories for which this process has changed its user. */
let holders = 0

const refused = (directory: string, why: string): SojournError =>
  new SojournError('STORE_FAILED', `${directory} ${why}. Run the command as the app's user, where the app runs`)

/** Undefined if there is no such directory. @throws STORE_FAILED if it cannot be entered */
const ownerOf = (directory: string): Stats | undefined => {
  for (const name of MADE_BY_APP)
    try {
      return statSync(join(directory, name))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EACCES') throw refused(directory, 'is closed to this user')
    }
  return undefined
}

const mayWrite = (directory: string): boolean => {
  try {
    accessSync(directory, constants.W_OK)
    return true
  } catch {
    return false
  }
}

/**
 * Load all other code and open all other files first: the app's user may not be allowed to.
 * @returns a function that makes this process root again
 * @throws STORE_FAILED if the process cannot act as that user
 */
export const actAsOwner = async (directory: string): Promise<() => void> => {
  await (await import('@sojourn/store')).loadLevel()
  const owner = ownerOf(directory)
  if (owner === undefined || process.getuid === undefined) return () => {}
  if (process.getuid() !== 0) {
    if (mayWrite(directory)) return () => {}
    throw refused(directory, `belongs to the user ${owner.uid}`)
  }
  if (holders > 0 && owner.uid !== process.geteuid!())
    throw refused(directory, 'has another owner than the first location')
  const gid = process.getgid!()
  if (holders++ === 0 && owner.uid !== 0) {
    process.setegid!(owner.gid)
    process.seteuid!(owner.uid)
  }
  const restore = () => {
    if (--holders > 0 || owner.uid === 0) return
    process.seteuid!(0)
    process.setegid!(gid)
  }
  try {
    ownerOf(directory)
  } catch {
    restore()
    throw refused(directory, `lies in a directory that its owner, the user ${owner.uid}, cannot enter`)
  }
  return restore
}
