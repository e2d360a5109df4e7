/**
 * Answers one question, for apps and servers alike: should this process get users? It should once its region has caught
 * up. After that, only its own faults count, and no state of a peer does (ADR 9). After a partition or the expiry of a
 * certificate, all regions would otherwise leave their balancer together.
 */
import type { ReplicaStatus } from '@sojourn/replica'
import { isLinkOpen } from '@sojourn/wire'

/** The result of `Region.health`. */
export type Health = { readonly isHealthy: true } | { readonly isHealthy: false; readonly reason: string }

export const FULL_STORAGE = 'its storage refuses writes, and may be full'

export interface HealthCheckOptions {
  /** Returns the status of this process's shards, joined into one. */
  readonly replica: () => Pick<ReplicaStatus, 'links' | 'clock' | 'takenAt' | 'isRefusingWrites'> &
    Partial<Pick<ReplicaStatus, 'vector'>>
  /** Returns the reasons why the region has not caught up. */
  readonly catchUpReasons: () => readonly string[]
  /** Returns true if this region has been removed from the member list. */
  readonly isRemoved: () => boolean
  /** Returns false if the process has dropped out of its region because the storage does not answer. Default: true. */
  readonly isMember?: () => boolean
  /** Returns the error that keeps this process from opening any shard. */
  readonly openingError?: () => Error | undefined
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
    if (this.#stopReason) return [this.#stopReason]
    const isStorageAway = !this.#options.isRemoved() && this.#options.isMember?.() === false
    return isStorageAway ? ['the storage of the region does not answer'] : this.shardReasons()
  }

  /** @internal Returns those reasons that also concern the processes which call this one's shards. */
  shardReasons(): string[] {
    if (this.#options.isRemoved()) return ['this region was removed from the others']
    const error = this.#options.openingError?.()
    if (error) return [`it cannot open the shards: ${error.message}`]
    return [...this.#ownFaults(), ...this.#options.catchUpReasons()]
  }

  /** True if the client listener may open for the first time. */
  get mayOpen(): boolean {
    return !this.#options.isRemoved() && this.isCaughtUp && this.#peersLinkedToDuplicate().length === 0
  }

  /** Returns this replica's own faults, which make it unready even after it has caught up. */
  #ownFaults(): string[] {
    const { clock, links, isRefusingWrites, vector = {} } = this.#options.replica()
    const peersLinkedToDuplicate = this.#peersLinkedToDuplicate()
    // An app has no member list. It was removed if its former peers all deny knowing it. One alone may be misconfigured.
    const errors = Object.values(links).map(({ state, lastError }) => state === 'down' && lastError?.code)
    const isUnknown =
      Object.keys(vector).length > 0 && errors.length > 1 && errors.every((code) => code === 'LINK_REGION')
    const clockOffset = `${clock.offBy < 0 ? 'behind' : 'ahead'} by ${Math.abs(clock.offBy / 1_000).toFixed(0)} s`
    return [
      ...(peersLinkedToDuplicate.length === 0
        ? []
        : [`another process runs as this region, and is linked with ${peersLinkedToDuplicate.join(', ')}`]),
      ...(clock.isTrusted || clock.isDisputed
        ? []
        : [`its clock is ${clockOffset}: it jumped, or most regions disagree with it`]),
      ...(isRefusingWrites ? [FULL_STORAGE] : []),
      ...(isUnknown ? ['this region was removed from the others: all refuse it with LINK_REGION'] : []),
    ]
  }

  /**
   * Detects a duplicate, which is another process with this region's name, and returns the peers linked with it.
   *
   * This process gives way only if it has no peer left. Otherwise two processes with some peers each would both become
   * unready. Having given way, it stays unready until no peer refuses it.
   */
  #peersLinkedToDuplicate(): readonly string[] {
    // `takenAt` lists the peers that refuse this process because of a duplicate.
    const { links, takenAt } = this.#options.replica()
    const isLinked = Object.entries(links).some(([region, link]) => isLinkOpen(link) && !takenAt.includes(region))
    this.#isNameTaken = takenAt.length > 0 && (this.#isNameTaken || !isLinked)
    return this.#isNameTaken ? takenAt : []
  }

  stop(reason = 'the server is stopping'): void {
    this.#stopReason ??= reason
  }
}
