/**
 * Answers whether this process can serve a session now, for apps and servers alike. The answer is synchronous, so the
 * status of the shards in other processes is polled in the background until the region has caught up.
 */
import { backoffMs, isSojournError, quoted, SojournError, Task } from '@sojourn/core/internal'
import type { ReplicaStatus } from '@sojourn/replica'
import { joinStatuses } from '../admin/joined-status.js'
import type { Membership, RegionContext } from '../membership.js'
import { forgetRestored } from '../restored-region.js'
import { collectShardStatuses } from '../status.js'
import { awaitedRefusal, Readiness, type ShardProgress } from './readiness.js'

/** The result of `Region.health`. */
export type Health = { readonly isHealthy: true } | { readonly isHealthy: false; readonly reason: string }

/**
 * The name of the note which says that the region's first copy of its peers' sessions is unfinished. Without it, a
 * restart would take a half-filled region for a complete one.
 */
export const FILLING_NOTE = 'filling'

const MIN_POLL_MS = 50
const MAX_POLL_MS = 500
const CAUGHT_UP: ShardProgress = { links: {} }

export class HealthCheck {
  readonly readiness: Readiness
  readonly #context: RegionContext
  readonly #membership: () => Membership
  readonly #awaitsAll: boolean
  readonly #task: Task
  /** The last answers of the shards' owners, by shard. */
  #statuses: ReadonlyMap<number, ReplicaStatus> = new Map()
  #pollCount = 0
  #isCaughtUp = false
  #hasNotedFilling = false
  readonly #reportedPeers = new Set<string>()

  /** @param awaitsAll true for a restored region, which needs the logouts of every peer */
  constructor(context: RegionContext, membership: () => Membership, awaitsAll: boolean) {
    const { clock, region } = context.settings
    const { peerWaitMs, isRemoved = () => false } = context.host.readiness ?? {}
    this.#context = context
    this.#membership = membership
    this.#awaitsAll = awaitsAll
    this.#task = new Task(clock)
    // Without a waiting time of the host, each replica decides how long it waits for a peer.
    const progressOf = (status: ShardProgress) =>
      peerWaitMs === undefined && !awaitsAll && status.isCaughtUp !== false ? CAUGHT_UP : status
    const ownStatuses = () => membership().shards.all.map(({ replica }) => replica.status())
    this.readiness = new Readiness({
      ...{ clock, awaitsAll, isRemoved, peerWaitMs },
      replica: () => joinStatuses(region, ownStatuses()),
      shards: () => this.#shardStatuses().map((status) => progressOf(status!)),
      owners: () =>
        this.#shardStatuses().includes(undefined) ? ['the other processes have not answered yet'] : undefined,
      isMember: () => !membership().shards.isStorageAway,
    })
  }

  get #hasPeers(): boolean {
    return Object.keys(this.#context.replicaOptions().peers ?? {}).length > 0
  }

  /** Returns the status of each shard that must catch up. It is undefined until the shard's owner has answered. */
  #shardStatuses(): (ReplicaStatus | undefined)[] {
    if (!this.#hasPeers && !this.#awaitsAll) return []
    const { shards } = this.#membership()
    this.start()
    return Array.from({ length: shards.count }, (_, at) => shards.own(at)?.replica.status() ?? this.#statuses.get(at))
  }

  /** Polls the shards until the region has caught up, unless it does so already. */
  start(): void {
    if (!this.#hasPeers || this.#task.timer || this.#task.isBusy) return
    this.#task.after(this.#pollCount++ && backoffMs(this.#pollCount, MIN_POLL_MS, MAX_POLL_MS), async () => {
      await this.#task.track(this.#askOwners()).catch(this.#context.onError)
      if (this.#task.isClosed) return
      await this.#task.track(this.#updateNotes()).catch(this.#context.onError)
      if (!this.readiness.isCaughtUp) this.#reportRefusals()
      if (!this.readiness.isCaughtUp || this.#isFilling || this.#hasNotedFilling) this.start()
    })
  }

  /**
   * Starts polling again if a new link shows that the region must be filled. It may have been alone, and so ready,
   * before.
   */
  onLinkChange(): void {
    if (this.#isFilling) this.start()
  }

  get #isFilling(): boolean {
    return this.#membership().shards.all.some(({ replica }) => replica.states.catchUp.isFilling)
  }

  /** Keeps the notes current from which the next start learns that the region is still restored or half filled. */
  async #updateNotes(): Promise<void> {
    const { lacks } = this.#context
    const { storage } = this.#membership().shards
    const isFilling = this.#isFilling || [...this.#statuses.values()].some((status) => status.isFilling)
    if (isFilling && !lacks.firstCopy && !this.#hasNotedFilling) {
      await storage.notes?.write(FILLING_NOTE, '1')
      this.#hasNotedFilling = true
    }
    if (isFilling || !this.readiness.isCaughtUp) return
    if (lacks.reports) await forgetRestored(storage)
    if (lacks.firstCopy || this.#hasNotedFilling) await storage.notes?.write(FILLING_NOTE, undefined)
    lacks.reports = false
    lacks.firstCopy = false
    this.#hasNotedFilling = false
  }

  async #askOwners(): Promise<boolean> {
    try {
      this.#statuses = await collectShardStatuses(this.#membership(), 0)
      return true
    } catch (error) {
      if (!isSojournError(error)) throw error
      return false
    }
  }

  /** Waits for `links.timeout`, because a peer that restarts with new options refuses links for a moment. */
  #reportRefusals(): void {
    const { settings, onError } = this.#context
    if (this.#pollCount * MAX_POLL_MS < settings.links.transportOptions.connectTimeoutMs) return
    for (const status of this.#statuses.values())
      for (const peer of Object.keys(status.links)) {
        const refusal = awaitedRefusal(status, peer)
        if (refusal === undefined || this.#reportedPeers.has(peer)) continue
        this.#reportedPeers.add(peer)
        const text = `the region cannot catch up with ${quoted(peer)}, and is unhealthy until you correct or remove that peer: ${refusal.why}`
        onError(new SojournError(refusal.code, text))
      }
  }

  /** See `Region.isCaughtUp`. Processes of earlier versions do not report it. */
  async isCaughtUp(): Promise<boolean> {
    if (!this.#isCaughtUp && (await this.#askOwners()))
      this.#isCaughtUp ||= [...this.#statuses.values()].every(({ isCaughtUp }) => isCaughtUp !== false)
    return this.#isCaughtUp && !this.#isFilling && (!this.#context.lacks.reports || this.readiness.isCaughtUp)
  }

  close(): void {
    this.readiness.stop('the region was closed')
    this.#task.close()
  }
}
