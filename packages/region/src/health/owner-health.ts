/**
 * Says why this process cannot serve the sessions that other processes run.
 *
 * In a database, a silent owner loses its leases, so only a broken network makes a process unhealthy (`candidacy.ts`). In
 * a directory, a blocked owner keeps its shards. Nobody can take them over, so the health check names it.
 */
import { type Member, SojournError } from '@sojourn/core/internal'
import type { Candidacy } from '../shards/candidacy.js'
import { NO_CANDIDATE_TEXT, type NonOwners } from '../shards/non-owners.js'
import type { Processes } from '../shards/processes.js'
import type { Shards } from '../shards/shards.js'

/** The parts of a membership that know about the other processes. */
interface RegionParts {
  readonly shards: Shards
  readonly processes: Processes
  readonly nonOwners: NonOwners
  readonly candidacy: Candidacy
}

const BLOCKED_REMEDY =
  'Calls for its sessions wait until you restart it. If its requests block it, let a keeper run the shards: remove processes.standby and processes.runsShards, or see `sojourn status` for the reason why there is none'

export class OwnerHealth {
  readonly #membership: RegionParts
  readonly #timeoutMs: number
  readonly #onError: (error: unknown) => void
  /** The owners that were blocked at the last report. */
  #reportedIds: readonly string[] = []
  /** True if no process could run shards at the last report. */
  #lackedOwners = false

  constructor(membership: RegionParts, timeoutMs: number, onError: (error: unknown) => void) {
    this.#membership = membership
    this.#timeoutMs = timeoutMs
    this.#onError = onError
  }

  /** The reasons for the health check. Empty if all owners can be called. */
  get reasons(): string[] {
    const { processes, shards, candidacy } = this.#membership
    if (this.lacksOwners) return [NO_CANDIDATE_TEXT]
    const { obstacle } = candidacy
    if (obstacle) return [obstacle]
    if (shards.hasExpiringLeases) return []
    // Open a client for each owner, because only the pings of a client can show that its process is blocked.
    for (const owner of shards.otherOwners) processes.clientFor(owner)
    return this.#blockedOwners.map((owner) => this.#describe(owner))
  }

  /** True if no process has been able to run shards for a while. */
  get lacksOwners(): boolean {
    return this.#membership.nonOwners.noCandidateMs >= this.#timeoutMs
  }

  get #blockedOwners(): Member[] {
    const { processes, shards } = this.#membership
    if (shards.hasExpiringLeases) return []
    return shards.otherOwners.filter(({ id }) => processes.isSilent(id, this.#timeoutMs))
  }

  #describe(owner: Member): string {
    return `${this.#membership.shards.nameOf(owner)} runs shards, but has not answered for over ${this.#timeoutMs} ms`
  }

  /** Reports a fault when an owner has become blocked, or none is left. Call it regularly. */
  report(): void {
    const { lacksOwners } = this
    if (lacksOwners && !this.#lackedOwners) this.#onError(new SojournError('UNAVAILABLE', NO_CANDIDATE_TEXT))
    this.#lackedOwners = lacksOwners
    const blocked = this.#blockedOwners
    for (const owner of blocked)
      if (!this.#reportedIds.includes(owner.id))
        this.#onError(new SojournError('UNAVAILABLE', `${this.#describe(owner)}. ${BLOCKED_REMEDY}`))
    this.#reportedIds = blocked.map(({ id }) => id)
  }
}
