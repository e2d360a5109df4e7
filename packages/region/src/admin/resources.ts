/** The name, the memory and the disk of this process. */
import { readdir, stat, statfs } from 'node:fs/promises'
import { hostname, totalmem } from 'node:os'
import { join } from 'node:path'
import { getHeapStatistics } from 'node:v8'
import type { Region } from '../region.js'

/** Undefined for a region in a database or in memory. */
export const directoryOf = ({ place, storage }: Region): string | undefined =>
  place.sockets && storage.leaseMs === undefined ? String(place.location) : undefined

export const processName = (): string => `${hostname()} (${process.pid})`

/** The bytes available to this process, from its container, the machine and V8. */
export const givenMemory = (): { readonly memory: number; readonly heap: number } => {
  // Without a limit, Node.js reports 0 or more than the machine has.
  const constrained = process.constrainedMemory?.() ?? 0
  const memory = constrained > 0 ? Math.min(constrained, totalmem()) : totalmem()
  return { memory, heap: getHeapStatistics().heap_size_limit }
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
