/**
 * Replaces corrupt records with the peers' records, in two steps:
 * 1. The record is requested from all peers, and the first answer makes it readable again.
 * 2. That answer may be stale. So the record stays *unverified*, and counts for no quorum, until all peers have
 *    answered a read of it, which *confirms* it.
 *
 * A majority write, such as a logout, may be on two of three disks. If one of them is repaired from the third, those
 * two would form a majority that lacks it. The repair itself cannot wait for all peers, or the session would fail for
 * as long as any region is down.
 */
import { allSettled, type SessionKey, Task } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { ReplicaContext } from '../context.js'
import type { PeerLink } from '../peering/peer.js'
import type { QuorumReads } from './quorum-reads.js'

/** The maximum number of keys in one request. Anti-entropy repairs any further corrupt records. */
const MAX_KEYS_PER_REQUEST = 1_024

const MAX_CONCURRENT_CONFIRMS = 64
const CONFIRM_INTERVAL_MS = 1_000

interface HealingContext extends ReplicaContext {
  readonly reads: QuorumReads
}

export class Healing {
  readonly #context: HealingContext
  /** Corrupt keys that no peer has supplied yet. Each is requested once per link, not at every read. */
  readonly #corruptKeys = new Set<SessionKey>()
  /** The keys found in this tick, which are requested together. */
  #keysToRequest: SessionKey[] = []
  readonly #confirmTask: Task

  constructor(context: HealingContext) {
    this.#context = context
    this.#confirmTask = new Task(context.clock)
  }

  /** Reports a corrupt record once, and requests it from every peer. */
  reportCorrupt(key: SessionKey): void {
    this.confirmLater()
    if (this.#corruptKeys.has(key) || this.#confirmTask.isClosed) return
    const { clock, links, totals, events } = this.#context
    this.#corruptKeys.add(key)
    totals.corrupt++
    events.emit('fault', { code: 'STORE_CORRUPT', message: `the stored record ${key} cannot be read` })
    // Only the first key of a tick schedules the request.
    if (this.#keysToRequest.push(key) > 1) return
    clock.soon(() => {
      requestRecords(links, this.#keysToRequest)
      this.#keysToRequest = []
    })
  }

  /** Schedules rounds of confirmation until no record is unverified. */
  confirmLater(): void {
    const task = this.#confirmTask
    if (task.timer || task.isBusy || this.#context.store.unverified.size === 0) return
    task.after(CONFIRM_INTERVAL_MS, () => task.track(this.#confirmAll()).then(() => this.confirmLater()))
  }

  async #confirmAll(): Promise<void> {
    const { store, settings, links, reads } = this.#context
    const { unverified } = store
    const { peers, timeoutMs } = settings
    const confirm = (key: SessionKey) => reads.askRegions(key, 'linked', timeoutMs)
    if (peers.size === 0) for (const key of unverified.keys()) unverified.remove(key)
    const isFullyLinked = () => links.size >= peers.size
    const keys = isFullyLinked() ? [...unverified.keys()] : []
    // A request that fails, for example with OVERLOADED, is retried in the next round.
    while (keys.length > 0 && !this.#confirmTask.isClosed && isFullyLinked())
      await allSettled(keys.splice(-MAX_CONCURRENT_CONFIRMS).map(confirm))
  }

  /** Requests all missing records over a new link. */
  requestMissing(link: PeerLink): void {
    requestRecords([link], this.#corruptKeys)
  }

  /** Called after a commit or removal of a record. Returns true if it had been corrupt. */
  clearCorrupt(key: SessionKey, isRemoved: boolean): boolean {
    if (isRemoved) this.#context.store.unverified.remove(key)
    return this.#corruptKeys.delete(key)
  }

  close(): void {
    void this.#confirmTask.close()
  }
}

const requestRecords = (links: Iterable<PeerLink>, keys: Iterable<SessionKey>): void => {
  const requested = [...keys].slice(0, MAX_KEYS_PER_REQUEST)
  if (requested.length > 0) for (const link of links) if (link.hasCapacity) link.send({ type: 'want', keys: requested })
}

const ROW_LOSSES = {
  table: 'a file of the store is missing or truncated',
  truncated: 'a file of the store is truncated',
  index: 'a file of the store is truncated, and the index is lost with it',
  log: "a part of LevelDB's log is lost or corrupt",
  block: 'an earlier run has dropped a damaged part of a table',
}

/** Returns a message, with the remedy, for each part of the store that recovery found lost. */
export const describeLosses = (
  { recovered, counts }: Pick<RecordStore, 'recovered' | 'counts'>,
  hasNoPeers: boolean,
): string[] => {
  const { corrupt, lostEntries, isStateLost, rowLoss } = recovered
  // Losing the newest file also loses the state or journal entries. Report that loss only once.
  const lacksOlderFile = rowLoss && !isStateLost && lostEntries === 0
  const losses = [
    isStateLost && [
      'the state of the store is lost or corrupt',
      'This region and its peers exchange all records again',
    ],
    lostEntries > 0 && [
      `${lostEntries} entries of the journal are lost or corrupt`,
      'The peers send their records again',
    ],
    lacksOlderFile && [ROW_LOSSES[rowLoss.cause], 'The peers send all records again'],
    hasNoPeers && corrupt.length > 0 && [`${corrupt.length} records cannot be read`],
  ].flatMap((loss) => (loss ? [loss] : []))
  const advice = `Sessions and logouts may be lost with it, and no other region has them. This one holds ${counts.sessions}. If there were more, stop it and restore a backup (sojourn restore)`
  return losses.map(([loss, remedy]) => `${loss}. ${hasNoPeers ? advice : remedy}`)
}
