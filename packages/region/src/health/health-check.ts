/** Collects the facts from which `health-table.ts` decides whether a process should get users, for apps and servers. */
import type { ReplicaStatus } from '@sojourn/replica'
import { isLinkOpen } from '@sojourn/wire'
import { type HealthFacts, storageReasons, unhealthyReasons } from './health-table.js'

/** The result of `Region.health`. */
export type Health = { readonly isHealthy: true } | { readonly isHealthy: false; readonly reason: string }

export interface HealthCheckOptions {
  /** Returns the status of this process's shards, joined into one. */
  readonly replica: () => Pick<ReplicaStatus, 'links' | 'clock' | 'takenAt' | 'isRefusingWrites'> &
    Partial<Pick<ReplicaStatus, 'region' | 'vector'>>
  /** Returns the reasons why the region has not caught up. */
  readonly catchUpReasons: () => readonly string[]
  /** Returns true if this region has been removed from the member list. */
  readonly isRemoved: () => boolean
  /** Returns false if the process has dropped out of its region because the storage does not answer. Default: true. */
  readonly isMember?: () => boolean
  /** Returns the error that keeps this process from opening a shard. */
  readonly openingError?: () => Error | undefined
  /** @internal Returns the facts about writes that the storage refuses. */
  readonly storage?: () => Pick<HealthFacts, 'isStorageBroken' | 'pausedPeers'>
  /** @internal Returns the facts about the process's place in its region. */
  readonly placement?: () => Pick<HealthFacts, 'hasMovedAway' | 'ownerFaults'>
}

export class HealthCheck {
  readonly #options: HealthCheckOptions
  /** True if another process uses this region's name, and the peers link with that process instead. */
  #isNameTaken = false
  /** Set by {@link stop}. */
  #stopReason: string | undefined

  constructor(options: HealthCheckOptions) {
    this.#options = options
  }

  get isCaughtUp(): boolean {
    return this.#options.catchUpReasons().length === 0
  }

  /** Returns the reasons why the process is not ready, or an empty list if it is. */
  reasons(): string[] {
    const { placement, isMember } = this.#options
    // The shards of a process that stops may be closed, and have no status.
    if (this.#stopReason) return unhealthyReasons({ stopReason: this.#stopReason })
    return unhealthyReasons({ ...this.#shardFacts, ...placement?.(), isStorageAway: isMember?.() === false })
  }

  /** @internal Returns those reasons that also concern the processes which call this one's shards. */
  shardReasons(): string[] {
    return unhealthyReasons(this.#shardFacts)
  }

  /** @internal Returns the reasons that concern the storage of this process's shards. */
  storageReasons(): string[] {
    return storageReasons(this.#shardFacts)
  }

  get #shardFacts(): HealthFacts {
    const { isRemoved, storage, openingError, replica, catchUpReasons } = this.#options
    const shards = replica()
    return {
      isRemoved: isRemoved(),
      ...storage?.(),
      openingError: openingError?.(),
      peersOfClone: this.#peersLinkedToDuplicate(shards),
      shards,
      catchUpReasons: catchUpReasons(),
    }
  }

  /** True if the client listener may open for the first time. */
  get mayOpen(): boolean {
    return !this.#options.isRemoved() && this.isCaughtUp && this.#peersLinkedToDuplicate().length === 0
  }

  /**
   * Detects a duplicate, which is another process with this region's name, and returns the peers linked with it.
   *
   * This process gives way only if it has no peer left. Otherwise two processes with some peers each would both become
   * unready. Having given way, it stays unready until no peer refuses it.
   */
  #peersLinkedToDuplicate({ links, takenAt } = this.#options.replica()): readonly string[] {
    // `takenAt` lists the peers that refuse this process because of a duplicate.
    const isLinked = Object.entries(links).some(([region, link]) => isLinkOpen(link) && !takenAt.includes(region))
    this.#isNameTaken = takenAt.length > 0 && (this.#isNameTaken || !isLinked)
    return this.#isNameTaken ? takenAt : []
  }

  stop(reason = 'the server is stopping'): void {
    this.#stopReason ??= reason
  }
}
