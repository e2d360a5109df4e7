/**
 * Remembers why this process has failed to open shards, for its health check and its taint.
 *
 * A shard's state forgets its failure as soon as the roster lists another owner. But a process is listed during its own
 * attempt, too. If all processes fail in turn, as on a full disk, each would then look healthy most of the time,
 * and would retry without a pause, so that some would never get their turn.
 */
import { type Clock, isSojournError, type Roster, type SojournError } from '@sojourn/core/internal'

/**
 * How long a process remembers that its encryption keys could not open a shard. After that, the others offer it a shard
 * again, because its key service may have recovered.
 */
const KEY_FAILURE_MS = 120_000
/** A process that the roster lists as a shard's owner for this long has opened it. */
const OWNED_MS = 1_000

interface ShardFailure {
  readonly error: Error
  readonly count: number
  /** The last time at which the shard was seen without an owner (monotonic). */
  freeAt: number
}

export class OpenFailures {
  readonly #clock: Clock
  readonly #byShard = new Map<number, ShardFailure>()
  /** The latest failure to open a shard with this process's encryption keys, and its monotonic time. */
  #keyFailure: { readonly error: SojournError; readonly at: number } | undefined

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** The error of a shard that this process keeps failing to open, and that no other one runs. */
  get lastingError(): Error | undefined {
    // After a single failure, another process or a retry usually opens the shard.
    return [...this.#byShard.values()].find(({ count }) => count > 1)?.error
  }

  readonly countOf = (shard: number): number => this.#byShard.get(shard)?.count ?? 0

  /** True while frequent rosters must show whether another process keeps a shard, or only attempts to open it. */
  get isWatching(): boolean {
    return this.#byShard.size > 0
  }

  /** The recent error of this process's encryption keys. */
  get keyError(): SojournError | undefined {
    const { error, at = 0 } = this.#keyFailure ?? {}
    return this.#clock.monotonic() - at < KEY_FAILURE_MS ? error : undefined
  }

  /** Call it when the process has new keys. */
  forgetKeyError(): void {
    this.#keyFailure = undefined
  }

  onFailed(shard: number, error: unknown): void {
    const now = this.#clock.monotonic()
    if (isSojournError(error, 'ENCRYPTION_KEY')) this.#keyFailure = { error, at: now }
    // Another process has taken the shard, or the whole region is elsewhere.
    if (isSojournError(error, 'STORE_FENCED') || isSojournError(error, 'STORE_MOVED')) return
    const cause = error instanceof Error ? error : new Error(String(error))
    this.#byShard.set(shard, { error: cause, count: this.countOf(shard) + 1, freeAt: now })
  }

  onOpened(shard: number): void {
    this.#byShard.delete(shard)
    this.forgetKeyError()
  }

  /** Forgets the failure of a shard that has had an owner for a while. */
  onRoster({ owners }: Roster): void {
    const now = this.#clock.monotonic()
    for (const [shard, failure] of this.#byShard)
      if (owners[shard] === undefined) failure.freeAt = now
      else if (now - failure.freeAt >= OWNED_MS) this.#byShard.delete(shard)
  }
}
