/**
 * Replaces corrupt records with copies from peers (ADR 45), in two steps:
 * 1. The record is requested from all peers, and the first copy makes it readable again.
 * 2. That copy may be stale. So the record stays *unverified*, and counts for no quorum, until all peers have answered
 *    a read of it, which *confirms* it.
 */
import { type Clock, type SessionKey, Task } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { RecordRequest } from '@sojourn/wire'

/** The maximum number of keys in one request. Digest comparisons repair any further corrupt records. */
const MAX_KEYS_PER_REQUEST = 1_024

const MAX_CONCURRENT_CONFIRMS = 64
const CONFIRM_INTERVAL_MS = 1_000

interface HealingLink {
  readonly hasCapacity: boolean
  send(message: RecordRequest): void
}

export interface HealingOptions {
  readonly clock: Clock
  readonly links: () => Iterable<HealingLink>
  /** Called once for each corrupt record, until it is healed. */
  readonly onCorruptRecord: (key: SessionKey) => void
  readonly unverified: RecordStore['unverified']
  readonly peers: ReadonlyMap<string, unknown>
  /** Asks all peers for a record, which verifies it if they all respond. */
  readonly confirm: (key: SessionKey) => Promise<unknown>
}

export class Healing {
  readonly #options: HealingOptions
  /** Corrupt keys that no peer has supplied yet. Each is requested once per link, not at every read. */
  readonly #corruptKeys = new Set<SessionKey>()
  /** The keys found in this tick, which are requested together. */
  #keysToRequest: SessionKey[] = []
  readonly #confirmTask: Task

  constructor(options: HealingOptions) {
    this.#options = options
    this.#confirmTask = new Task(options.clock)
  }

  /** Reports a corrupt record once, and requests it from every peer. */
  reportCorrupt(key: SessionKey): void {
    this.confirmLater()
    if (this.#corruptKeys.has(key) || this.#confirmTask.isClosed) return
    const { clock, links, onCorruptRecord } = this.#options
    this.#corruptKeys.add(key)
    onCorruptRecord(key)
    // Only the first key of a tick schedules the request.
    if (this.#keysToRequest.push(key) > 1) return
    clock.soon(() => {
      requestRecords(links(), this.#keysToRequest)
      this.#keysToRequest = []
    })
  }

  /** Schedules rounds of confirmation until no record is unverified. */
  confirmLater(): void {
    const task = this.#confirmTask
    if (task.timer || task.isBusy || this.#options.unverified.size === 0) return
    task.after(CONFIRM_INTERVAL_MS, () => task.track(this.#confirmAll()).then(() => this.confirmLater()))
  }

  async #confirmAll(): Promise<void> {
    const { unverified, peers, links, confirm } = this.#options
    if (peers.size === 0) for (const key of unverified.keys()) unverified.remove(key)
    const isFullyLinked = () => [...links()].length >= peers.size
    const keys = isFullyLinked() ? [...unverified.keys()] : []
    // A request that fails, for example with OVERLOADED, is retried in the next round.
    while (keys.length > 0 && !this.#confirmTask.isClosed && isFullyLinked())
      await Promise.allSettled(keys.splice(-MAX_CONCURRENT_CONFIRMS).map(confirm))
  }

  /** Requests all missing records over a new link. */
  requestMissing(link: HealingLink): void {
    requestRecords([link], this.#corruptKeys)
  }

  /** Called after a commit or removal of a record. Returns true if it had been corrupt. */
  clearCorrupt(key: SessionKey, isRemoved: boolean): boolean {
    if (isRemoved) this.#options.unverified.remove(key)
    return this.#corruptKeys.delete(key)
  }

  close(): void {
    void this.#confirmTask.close()
  }
}

const requestRecords = (links: Iterable<HealingLink>, keys: Iterable<SessionKey>): void => {
  const requested = [...keys].slice(0, MAX_KEYS_PER_REQUEST)
  if (requested.length > 0) for (const link of links) if (link.hasCapacity) link.send({ type: 'want', keys: requested })
}

/** Returns a message, with the remedy, for each part of the store that recovery found lost. */
export const describeLosses = (
  { recovered, counts }: Pick<RecordStore, 'recovered' | 'counts'>,
  hasNoPeers: boolean,
): string[] => {
  const { corrupt, lostEntries, isStateLost } = recovered
  const losses = [
    isStateLost && [
      'the state of the store is lost or corrupt',
      'This region and its peers exchange all records again',
    ],
    lostEntries > 0 && [
      `${lostEntries} entries of the journal are lost or corrupt`,
      'The peers send their records again',
    ],
    hasNoPeers && corrupt.length > 0 && [`${corrupt.length} records cannot be read`],
  ].flatMap((loss) => (loss ? [loss] : []))
  const advice = `Sessions and logouts may be lost with it, and no other region has them. This one holds ${counts.sessions}. If there were more, stop it and restore a backup (sojourn restore)`
  return losses.map(([loss, remedy]) => `${loss}. ${hasNoPeers ? advice : remedy}`)
}
