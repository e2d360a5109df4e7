/**
 * Switches a command that runs as root to the user who owns an app's data directory. Otherwise it would leave
 * root-owned files and sockets there, which the app could no longer open.
 */
import { accessSync, constants, existsSync, type Stats, statSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { isSojournError, messageOf, SojournError } from '@sojourn/core/internal'

/** Entries of the directory that reveal the app's user. The directory itself (`''`) is last: root may own a volume. */
const OWNER_PROBE_PATHS = ['processes', 'region', '']

/** The number of `actAsOwner` calls in effect. The first switches the user, and the last to end switches back. */
let switchCount = 0

const accessError = (directory: string, why: string): SojournError =>
  new SojournError('STORE_FAILED', `${directory} ${why}. Run the command as the app's user, where the app runs`)

/** Returns stats with the owner's uid, or undefined for a missing directory. @throws STORE_FAILED without access */
const statOwner = (directory: string): Stats | undefined => {
  for (const name of OWNER_PROBE_PATHS)
    try {
      return statSync(join(directory, name))
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === 'EACCES') throw accessError(directory, 'is closed to this user')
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
 * Switches to the directory's owner if this process is root, and otherwise checks that it can write there. Load all
 * modules and open all files first, because the app's user may not be allowed to read them.
 * @returns a function that makes this process root again
 * @throws STORE_FAILED if the process cannot act as that user
 */
export const actAsOwner = async (directory: string): Promise<() => void> => {
  await (await import('@sojourn/store')).loadLevel()
  const owner = statOwner(directory)
  if (owner === undefined || process.getuid === undefined) return () => {}
  if (process.getuid() !== 0) {
    if (mayWrite(directory)) return () => {}
    throw accessError(directory, `belongs to the user ${owner.uid}`)
  }
  if (switchCount > 0 && owner.uid !== process.geteuid!())
    throw accessError(directory, 'has another owner than the first location')
  const originalGid = process.getgid!()
  if (switchCount++ === 0 && owner.uid !== 0) {
    process.setegid!(owner.gid)
    process.seteuid!(owner.uid)
  }
  const restoreRoot = () => {
    if (--switchCount > 0 || owner.uid === 0) return
    process.seteuid!(0)
    process.setegid!(originalGid)
  }
  // Check that the new user can reach the directory.
  try {
    statOwner(directory)
  } catch {
    restoreRoot()
    throw accessError(directory, `lies in a directory that its owner, the user ${owner.uid}, cannot enter`)
  }
  return restoreRoot
}

/**
 * Like {@link actAsOwner}, for a directory that may not exist yet. Root then acts as the owner of the nearest existing
 * ancestor, and stays root if that fails.
 */
export const actAsCreator = async (directory: string): Promise<() => void> => {
  let ancestor = resolve(directory)
  while (!existsSync(ancestor) && dirname(ancestor) !== ancestor) ancestor = dirname(ancestor)
  return existsSync(directory) ? actAsOwner(directory) : actAsOwner(ancestor).catch(() => () => {})
}

/** Rethrows an error. If it is a permission error after a switch of user, the message explains the switch. */
export const rethrowWithUserHint = (error: unknown): never => {
  const ownerUid = switchCount > 0 && process.geteuid!()
  // Match the message, because sinks keep only the text of the system's error.
  if (!ownerUid || !isSojournError(error) || !/\bEACCES\b/.test(error.message)) throw error
  const why = `The command acts as the user ${ownerUid}, who owns the location. Give files that this user may open`
  throw new SojournError(error.code, `${messageOf(error)}. ${why}`, { cause: error })
}
