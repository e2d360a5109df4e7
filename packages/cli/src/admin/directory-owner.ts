/** Makes a command that root runs act as the app's user, who could not open the files and sockets of root. */
import { accessSync, constants, existsSync, type Stats, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { isSojournError, messageOf, SojournError } from '@sojourn/core/internal'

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

/**
 * Like {@link actAsOwner}, for a directory that the command may create. Root creates it as the owner of its parent,
 * unless that user cannot reach it.
 */
export const actAsCreator = async (directory: string): Promise<() => void> => {
  let known = resolve(directory)
  while (!existsSync(known) && dirname(known) !== known) known = dirname(known)
  return existsSync(directory) ? actAsOwner(directory) : actAsOwner(known).catch(() => () => {})
}

/** Throws an error again. If a file was closed to the app's user, it says why that matters to root. */
export const nameUser = (error: unknown): never => {
  const user = holders > 0 && process.geteuid!()
  // Sinks keep only the text of the system's error.
  if (!user || !isSojournError(error) || !/\bEACCES\b/.test(error.message)) throw error
  const why = `The command acts as the user ${user}, who owns the location. Give files that this user may open`
  throw new SojournError(error.code, `${messageOf(error)}. ${why}`, { cause: error })
}
