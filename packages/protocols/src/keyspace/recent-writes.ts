/**
 * Remembers the sessions that a connection last wrote, and waits for their replication: before the reply to each change
 * (`core/api/own-writes.ts`), and for Redis's `WAIT`.
 */
import { awaitOwnWrite, isSojournError, sessionKey, type WriteOptions } from '@sojourn/core/internal'
import type { Key } from './entry.js'
import type { Keyspace } from './keyspace.js'
import type { KeySession } from './sessions-of-keys.js'
import type { KeyItem } from './values.js'

/** The size of the ring buffer. A shard replicates in order, so a later write also covers its earlier ones. */
const MAX_WRITES = 128

const sizeOf = (value: KeyItem['value']): number =>
  typeof value === 'string'
    ? value.length
    : value.entries().reduce((sum, [name, item]) => sum + name.length + item.length, 0)

export class RecentWrites {
  readonly #keyspace: Keyspace
  readonly #sessionIds: string[] = []
  #count = 0
  /** The changes of the running commands, by the ids of their keys. */
  readonly #changes = new Map<string, { readonly session: KeySession; readonly bytes: number }>()

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace
  }

  add(id: string): void {
    this.#sessionIds[this.#count++ % MAX_WRITES] = id
  }

  /** Records a write that is more than a renewal, so that its command waits in {@link awaitChanges}. */
  addChange(key: Key, session: KeySession, value: KeyItem['value']): void {
    this.add(session.id)
    if (this.#keyspace.peerCount() > 0) this.#changes.set(key.id, { session, bytes: sizeOf(value) })
  }

  /**
   * Waits for the linked regions, if a command has changed anything. Call it after each command.
   * @param keys undefined for a command that has run alone, and may have changed any key
   */
  awaitChanges(keys: readonly Key[] | undefined): Promise<unknown> | undefined {
    if (this.#changes.size === 0) return undefined
    const waits: Promise<void>[] = []
    for (const id of keys?.map((key) => key.id) ?? [...this.#changes.keys()]) {
      const change = this.#changes.get(id)
      this.#changes.delete(id)
      if (change) waits.push(this.#awaitChange(change.session, change.bytes))
    }
    return waits.length > 0 ? Promise.all(waits) : undefined
  }

  /** The region counts the whole session of a waiting write, however small its command is. */
  #awaitChange(session: KeySession, bytes: number): Promise<void> {
    const { sessions, unanswered } = this.#keyspace
    unanswered.bytes += bytes
    return awaitOwnWrite(sessions, session).finally(() => {
      unanswered.bytes -= bytes
    })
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
