/** Checks and measures files. */
import { accessSync, constants, existsSync, type Stats, statSync } from 'node:fs'
import { readdir, rename, stat, statfs, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'

/** True if one of the paths exists. */
export const isThere = (...paths: readonly string[]): boolean => paths.some((path) => existsSync(path))

/** Mode bits that give access to users other than the owner. */
export const OTHERS = { all: 0o007, groupToo: 0o077 } as const

/**
 * Checks the access to a file of secrets. `mounted`: others have access, but `chmod` cannot change it, because the file
 * system is read-only or the file belongs to another user, as with secrets in Kubernetes and Docker.
 * @throws the system's error
 */
export const exposureOf = (path: string, others: number): 'private' | 'open' | 'mounted' => {
  const stats = statSync(path)
  // Windows has no mode bits.
  if (process.platform === 'win32' || (stats.mode & others) === 0) return 'private'
  return isOurs(stats) && !isReadOnly(path) && !isReadOnly(dirname(path)) ? 'open' : 'mounted'
}

const isOurs = ({ uid }: Stats): boolean => uid === process.geteuid?.()

const isReadOnly = (path: string): boolean => {
  try {
    accessSync(path, constants.W_OK)
    return false
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EROFS'
  }
}

/** Replaces a file without blocking the process. A power failure may lose it. @throws the system's error */
export const writeUnsynced = async (path: string, text: string): Promise<void> => {
  await writeFile(`${path}.new`, text, { mode: 0o600 })
  await rename(`${path}.new`, path)
}

/** The total size of a directory's files at any depth, ignoring files that are deleted meanwhile. */
export const directoryBytes = async (path: string): Promise<number> => {
  const names = await readdir(path).catch(() => [])
  const sizes = await Promise.all(
    names.map((name) =>
      stat(join(path, name)).then(
        (stats) => (stats.isDirectory() ? directoryBytes(join(path, name)) : stats.size),
        () => 0,
      ),
    ),
  )
  return sizes.reduce((sum, size) => sum + size, 0)
}

/** The size of a directory and of its file system; undefined if the system does not report it. */
export const diskUsage = async (path: string) => {
  const system = await statfs(path).catch(() => undefined)
  if (system === undefined) return undefined
  const { bsize, bavail, blocks } = system
  return { bytes: await directoryBytes(path), freeBytes: bavail * bsize, totalBytes: blocks * bsize }
}
