/** Reads this process's name and disk usage from the system, for status reports and metrics. */
import { readdir, stat, statfs } from 'node:fs/promises'
import { hostname } from 'node:os'
import { join } from 'node:path'
import type { Region } from '../region.js'

/** Returns the region's directory. Undefined for a region in a database or in memory. */
export const directoryOf = ({ membership: { located }, storage }: Region): string | undefined =>
  located.location.sockets && storage.leaseMs === undefined ? String(located.location.pathOrUrl) : undefined

export const processName = (): string => `${hostname()} (${process.pid})`

/** Returns the total size of a directory's files at any depth. Files that are deleted meanwhile are ignored. */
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

/** Returns the size of a directory and of its file system. Undefined if the system does not report it. */
export const diskUsage = async (path: string) => {
  const system = await statfs(path).catch(() => undefined)
  if (system === undefined) return undefined
  const { bsize, bavail, blocks } = system
  return { bytes: await directoryBytes(path), freeBytes: bavail * bsize, totalBytes: blocks * bsize }
}
