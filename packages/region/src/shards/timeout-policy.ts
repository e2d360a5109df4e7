/**
 * Decides how long a call waits for the owner of its shard, and says why it has failed.
 *
 * A call waits for as long as there is a reason to expect an owner: the owner is alive and merely busy, or it has died
 * and its lease will end, or another process is opening the shard. Without such a reason, waiting would only pile
 * requests up, so the call fails after the shorter `timeoutMs`. The reason is checked anew while the call waits. One
 * short timeout would fail requests whose answer is certain to come, which does not happen with Redis.
 */
import { isSojournError, messageOf, quoted, SojournError } from '@sojourn/core/internal'
import type { RegionSettings } from '../options.js'
import { explainFailure } from './handshake.js'
import { NO_CANDIDATE_TEXT } from './non-owners.js'
import type { Processes } from './processes.js'
import type { Shards } from './shards.js'

export class TimeoutPolicy {
  readonly #settings: RegionSettings
  readonly #shards: Shards
  readonly #processes: Processes

  constructor(settings: RegionSettings, shards: Shards, processes: Processes) {
    this.#settings = settings
    this.#shards = shards
    this.#processes = processes
  }

  /** How long every call may wait. A slow database or process adds to it, as it does to the leases. */
  get minMs(): number {
    return this.#settings.timeoutMs + this.#shards.leases.length.extraMs
  }

  /** How long a call may wait while an owner is expected. */
  get maxMs(): number {
    return Math.max(this.minMs, this.#settings.maxWaitMs)
  }

  /** How long a call to this shard may wait in all, as things stand. */
  msFor(shard: number): number {
    return this.#expectsOwner(shard) ? this.maxMs : this.minMs
  }

  /** Probes the owner of a shard for which a call has waited long, to learn whether it can still be reached. */
  checkOwner(shard: number): void {
    const owner = this.#shards.otherOwner(shard)
    if (owner) this.#processes.contacts?.get(owner.id)?.check()
  }

  /** True if there is a reason to expect an answer: the storage works, and the shard has an owner or can get one. */
  #expectsOwner(shard: number): boolean {
    const shards = this.#shards
    // Only a region in a database has leases that expire, and `contacts`. The other kind is in a directory.
    const isStorageDown = shards.hasExpiringLeases ? this.#isDatabaseSilent : shards.leases.failure
    if (isStorageDown) return false
    const owner = shards.otherOwner(shard)
    const { contacts } = this.#processes
    if (owner) return !(contacts && (contacts.get(owner.id)?.isOutOfReach || this.#processes.isOutOfReach(owner.id)))
    return shards.hasCandidate && shards.lastingErrorOf(shard) === undefined
  }

  /** True if the database has not answered for half of the time that every call may wait. */
  get #isDatabaseSilent(): boolean {
    return 2 * this.#shards.leases.silentMs > this.minMs
  }

  /**
   * True if a call's attempt may hang, because the database or the shard's owner does not answer. It looks at
   * their silence and not at the call's age, because a call such as `endAll` may rightly take long.
   * @param limitMs how long an owner may be silent if the region is in a directory
   */
  isStuck(shard: number, limitMs: number): boolean {
    if (this.#isDatabaseSilent) return true
    const owner = this.#shards.otherOwner(shard)
    const { contacts } = this.#processes
    return (
      owner !== undefined &&
      (contacts ? !contacts.get(owner.id)?.isReached : this.#processes.isSilent(owner.id, limitMs))
    )
  }

  /** Returns the error for a call that has waited `ms` in vain. It names the likeliest cause, and the remedy. */
  errorFor(shard: number, ms: number): SojournError {
    const { leases, hasExpiringLeases, hasCandidate } = this.#shards
    const storageError = leases.failure?.error
    if (this.#isDatabaseSilent || (hasExpiringLeases && storageError)) {
      const why = isSojournError(storageError) ? `: ${messageOf(storageError)}` : ''
      const text = `the database of region ${quoted(this.#settings.region)} was unavailable for ${ms} ms${why}`
      return new SojournError('UNAVAILABLE', text, { cause: storageError })
    }
    const owner = this.#shards.otherOwner(shard)
    if (owner && hasExpiringLeases) {
      const advice = explainFailure(
        this.#processes.contacts?.get(owner.id)?.failure,
        'If that address cannot be reached from here, set its processes.host or processes.advertise',
      )
      return new SojournError(
        'UNAVAILABLE',
        `the process at ${owner.address} runs shard ${shard}, but did not answer within ${ms} ms. ${advice}`,
      )
    }
    if (owner)
      return new SojournError(
        'UNAVAILABLE',
        `${this.#shards.nameOf(owner)} runs shard ${shard}, but did not answer within ${ms} ms. If it is paused or blocked, continue or kill it`,
      )
    const cause = this.#shards.errorOf(shard)
    const advice = hasCandidate
      ? '. If its owner is paused or blocked, continue or kill it. If it has none, see health()'
      : `: ${NO_CANDIDATE_TEXT}`
    const why = cause instanceof Error ? `: ${cause.message}` : advice
    return new SojournError('UNAVAILABLE', `no process ran shard ${shard} within ${ms} ms${why}`, { cause })
  }
}
