/** Implements Redis's `WAIT`: remembers the sessions that a connection last wrote, and waits for their replication. */
import { isSojournError, sessionKey, type WriteOptions } from '@sojourn/core/internal'
import type { Keyspace } from './keyspace.js'

/** The size of the ring buffer. A shard replicates in order, so a later write also covers its earlier ones. */
const MAX_WRITES = 128

export class RecentWrites {
  readonly #keyspace: Keyspace
  readonly #sessionIds: string[] = []
  #count = 0

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace
  }

  add(id: string): void {
    this.#sessionIds[this.#count++ % MAX_WRITES] = id
  }

  /** Waits until `peerCount` regions have the writes. Returns that number, or a lower one after the timeout. */
  async waitForReplication(peerCount: number, timeoutMs: number): Promise<number> {
    const { sessions, sessionsOfKeys } = this.#keyspace
    // The quorum counts this region too.
    const options: WriteOptions = { write: peerCount + 1, timeout: `${timeoutMs}ms` }
    const peerCounts = [...new Set(this.#sessionIds)].map(async (id) => {
      try {
        // A call that changes nothing still waits for the quorum of its session's last commit.
        if (await sessionsOfKeys.hasEnded(sessionKey(id))) await sessions.end(id, options)
        else await sessions.update(id, {}, { ...options, touch: false })
      } catch (error) {
        if (isSojournError(error, 'QUORUM_UNMET')) return error.got! - 1
        if (!isSojournError(error, 'SESSION_NOT_FOUND')) throw error
      }
      return peerCount
    })
    return Math.min(peerCount, ...(await Promise.all(peerCounts)))
  }
}
