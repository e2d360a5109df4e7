/**
 * The layout of the file of version stamps, by which a process invalidates the sessions that other processes on its
 * machine have cached (ADR 26). The file is an array of 32-bit numbers. It begins with flags, which a process reads
 * when it takes over one of this process's shards. Then it has one stamp for each 16-bit prefix of session keys.
 */
import type { SessionKey } from '@sojourn/core/internal'
import { MAX_SHARDS } from '../shard-of.js'

/** The index of the flag that is set once the process has granted copies to clients that do not check the file. */
export const GRANTED_FLAG = MAX_SHARDS
/**
 * The index of the first stamp. Below `GRANTED_FLAG`, each shard has a flag that says that the process runs it and that
 * no copy from an earlier owner is left.
 */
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
