/** Creates a store's directory and restricts it to its owner, because it contains sessions. */
import { chmodSync, existsSync, fsyncSync, mkdirSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { refuseOption, tryOrUndefined } from '@sojourn/core/internal'
import { fileError } from './small-files.js'

const DIRECTORY_MODE = 0o700
const FILE_MODE = 0o600

/**
 * Matches a database address: a URL, even if `path.join` has dropped a slash; PostgreSQL's `host=… dbname=…`; a host
 * with a port; or a variable for one that no shell has expanded.
 */
const DATABASE_ADDRESS =
  /:\/\/|\b(postgres(ql)?|rediss?|valkeys?|mongodb(\+srv)?|ignites?):\/|\b(host|dbname|user|password)=\S+ +\w+=|(^|[/@])[\w.-]{2,}:\d{4,5}(\/|$)|\$\{?\w*_UR[LI]\b/i

/** Matches a folder that is the scheme of a file's URL, as in Prisma's `file:./dev.db`. */
const FILE_SCHEME = /(?:^|[/\\])((?:file|sqlite3?):)/i
/** Matches a folder named `~`. */
const UNEXPANDED_HOME = /(^|[/\\])~([/\\]|$)/

/** Returns the part of a path that does not exist yet. */
const missingPartOf = (path: string): string => {
  let existingPart = path
  while (!existsSync(existingPart) && dirname(existingPart) !== existingPart) existingPart = dirname(existingPart)
  return existingPart === '.' ? path : path.slice(existingPart.length)
}

/** Describes a folder's name that was probably meant as something else. */
const mistakeIn = (path: string): string | undefined => {
  const [, scheme] = FILE_SCHEME.exec(path) ?? []
  if (scheme)
    return `has the prefix ${scheme}, but Sojourn takes neither a file's URL nor a SQLite database. Give the plain path of a directory, such as ./data/eu`
  if (UNEXPANDED_HOME.test(path))
    return 'has a folder named ~, which only a shell replaces with your home. Give the whole path'
  return undefined
}

/** Checks the names of new folders. Existing ones may hold a store, and so always open. */
const checkNewFolders = (missingPart: string): void => {
  const mistake = mistakeIn(missingPart)
  if (mistake) refuseOption('location', mistake)
  // Otherwise, each machine would silently keep its own sessions, in a directory whose name contains the password.
  if (DATABASE_ADDRESS.test(missingPart))
    refuseOption(
      'location',
      'is taken for a directory, but looks like the address of a database. Give an address to openRegion, or to a server as SOJOURN_LOCATION. It begins with postgres://, redis://, mongodb:// or ignite://, without quotes or a prefix',
    )
}

/** Detects Node.js's `--permission` flag by syncing an invalid descriptor: the permission is checked first. */
const isSyncDenied = (): boolean => {
  try {
    if ('permission' in process) fsyncSync(2 ** 31 - 1)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'ERR_ACCESS_DENIED'
  }
}

/**
 * Creates a directory that only its owner can enter, or restricts an existing one. This protects its files, whose modes
 * depend on the process's umask.
 * @example
 * makePrivateDirectory('/var/lib/sojourn') // mode 0700
 * @throws STORE_FAILED if it cannot be created; INVALID_OPTION for the address of a database, and under --permission
 */
export const makePrivateDirectory = (path: string): void => {
  checkNewFolders(missingPartOf(path))
  if (isSyncDenied())
    refuseOption(
      'location',
      'is a directory, which cannot be used with --permission, because Node.js then forbids fsync. Give a database, or run `sojourn serve` and connect to it',
    )
  try {
    mkdirSync(path, { recursive: true, mode: DIRECTORY_MODE })
  } catch (cause) {
    throw fileError(`${path} cannot be created as a directory`, cause)
  }
  tryChmod(path, DIRECTORY_MODE)
}

/** Restricts a directory's existing files to their owner, so that copies of them are protected too. */
export const makeFilesPrivate = (directory: string): void => {
  for (const entry of tryOrUndefined(() => readdirSync(directory, { withFileTypes: true })) ?? [])
    if (entry.isFile()) tryChmod(join(directory, entry.name), FILE_MODE)
}

/** Ignores errors, because a volume may belong to another user or not support modes. */
const tryChmod = (path: string, mode: number): void => tryOrUndefined(() => chmodSync(path, mode))
