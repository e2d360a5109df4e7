/**
 * Watches the size of LevelDB's *manifest*, the list of its tables.
 *
 * LevelDB appends to it whenever it writes or deletes a table, and an opening reads that whole history into memory.
 * Only an opening starts a new manifest, and a new diagnostic file `LOG`. So a store must reopen LevelDB now and then,
 * or its next start needs more memory with every day of uptime.
 */
import { readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { printWarning, tryOrUndefined } from '@sojourn/core/internal'

const MB = 1024 * 1024

/** Every manifest may grow by this much, which is the history of a few thousand tables. */
const MIN_GROWTH_BYTES = MB / 2

/** Only a version that never renewed its manifest leaves one of this size. */
const LONG_MANIFEST_BYTES = 16 * MB

/** The memory that an opening needs for each byte of the manifest. */
const MEMORY_PER_BYTE = 5

/** Returns the path of the manifest, which the file CURRENT names. */
export const manifestIn = (directory: string): string =>
  join(directory, readFileSync(join(directory, 'CURRENT'), 'utf8').trim())

export const manifestBytesIn = (directory: string): number =>
  tryOrUndefined(() => statSync(manifestIn(directory)).size) ?? 0

/**
 * Returns the size at which a manifest is renewed. A new one lists all tables, so the limit grows with it. Otherwise, a
 * large store would reopen all the time.
 */
export const maxManifestBytes = (bytesAtOpening: number): number => 4 * bytesAtOpening + MIN_GROWTH_BYTES

/** Warns if the opening may run out of memory, because a process that the kernel kills leaves no message. */
export const warnOfLongManifest = (directory: string): void => {
  const bytes = manifestBytesIn(directory)
  if (bytes < LONG_MANIFEST_BYTES) return
  const megabytes = Math.round(bytes / MB)
  printWarning(
    'SOJOURN_LONG_MANIFEST',
    `${manifestIn(directory)} has grown to ${megabytes} MB, so this start needs up to ${MEMORY_PER_BYTE * megabytes} MB more memory than usual. Later starts do not. If the process is killed, start it once with that much more. Or stop it and move that file away: Sojourn then rebuilds it from the tables`,
  )
}
