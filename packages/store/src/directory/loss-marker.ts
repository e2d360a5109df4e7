/**
 * The file which says that a store has lost rows. A repaired store looks intact, so without this file, a
 * restart before the peers have replaced those rows would forget the loss.
 *
 * When LevelDB loses a row, it shows the previous value, which for a tombstone is the live session. Nobody can tell
 * which rows were lost, so the peers send all records again. Emptying the directory instead would lose the writes that
 * no peer has received.
 */
import { rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type RowLoss, tryOrUndefined } from '@sojourn/core/internal'
import { readIfExists, writeWhole } from './small-files.js'

const LOSS_FILE = 'incomplete'

/** These decide whether a region may serve without its peers, so a later loss must not hide them. The graver is first. */
const LASTING_CAUSES = ['index', 'truncated'] as const
const CAUSES = [...LASTING_CAUSES, 'table', 'log', 'block'] as const

/** @throws STORE_FAILED */
export const markLoss = (directory: string, cause: RowLoss['cause']): void => {
  const path = join(directory, LOSS_FILE)
  const earlier = readIfExists(path)
  writeWhole(path, LASTING_CAUSES.find((lasting) => lasting === cause || lasting === earlier) ?? cause)
}

/** Returns the loss that this opening or an earlier one has marked. @throws STORE_FAILED */
export const lossIn = (directory: string): RowLoss | undefined => {
  const path = join(directory, LOSS_FILE)
  const cause = readIfExists(path)
  if (cause === undefined) return undefined
  const readInode = () => tryOrUndefined(() => statSync(path, { bigint: true }).ino)
  const inode = readInode()
  return {
    cause: CAUSES.find((known) => known === cause) ?? 'table',
    markIndexLost() {
      markLoss(directory, 'index')
      return lossIn(directory)!
    },
    forget() {
      // The marker of a later loss stays. If the file cannot be removed, the next start only catches up once more.
      if (readInode() === inode) tryOrUndefined(() => rmSync(path))
    },
  }
}
