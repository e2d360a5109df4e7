/** File helpers of the server: existence checks, the permission check for files of secrets, and atomic writes. */
import { accessSync, constants, existsSync, statSync } from 'node:fs'
import { rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'

export const pathExists = (path: string): boolean => existsSync(path)

/** The mode bits that give access to all users (`all`), or to all users and the file's group (`groupToo`). */
export const ACCESS_MASK = { all: 0o007, groupToo: 0o077 } as const

/**
 * Classifies the permissions of a file of secrets. `open`: others have access, and `chmod` would fix it. `mounted`:
 * others have access, but the file system is read-only or the file belongs to another user, as with secrets in
 * Kubernetes and Docker.
 * @param accessMask the mode bits that count as access, from {@link ACCESS_MASK}
 * @throws the system's error
 */
export const exposureOf = (path: string, accessMask: number): 'private' | 'open' | 'mounted' => {
  const stats = statSync(path)
  // Windows has no mode bits.
  if (process.platform === 'win32' || (stats.mode & accessMask) === 0) return 'private'
  return stats.uid === process.geteuid?.() && !isReadOnly(path) && !isReadOnly(dirname(path)) ? 'open' : 'mounted'
}

const isReadOnly = (path: string): boolean => {
  try {
    accessSync(path, constants.W_OK)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EROFS'
  }
}

/** Replaces a file atomically, without fsync, so a power failure may lose the write. @throws the system's error */
export const writeUnsynced = async (path: string, text: string): Promise<void> => {
  await writeFile(`${path}.new`, text, { mode: 0o600 })
  await rename(`${path}.new`, path)
}
