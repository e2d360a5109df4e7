/**
 * The file in which a process marks changed sessions (ADR 26): an array of 32-bit numbers. It begins with flags for the
 * next owners of its shards, and then has one mark for all sessions whose keys begin with the same 16 bits.
 */
import type { SessionKey } from '@sojourn/core/internal'
import { MAX_SHARDS } from '../shard-of.js'

/** The index of the flag that says that the process has granted copies, which do not check the file. */
export const GRANTED_FLAG = MAX_SHARDS
/** The flags before it say for each shard that the process runs it, and that no copy of an earlier owner is left. */
export const FIRST_STAMP = GRANTED_FLAG + 1
export const STAMP_FILE_LENGTH = FIRST_STAMP + 16 ** 4

export const stampIndexOf = (key: SessionKey): number => {
  let slot = 0
  for (let at = 0; at < 4; at++) {
    const code = key.charCodeAt(at)
    // The value of a lower-case hex digit.
    slot = 16 * slot + (code & 15) + 9 * (code >> 6)
  }
  return FIRST_STAMP + slot
}
