/**
 * Copies a running shard to its *successors*, the shards that replace it after a move or split. Once they have caught
 * up, it freezes the shard while the region decides whether to switch (ADR 52).
 */
import { type SessionKey, SojournError, type Storage } from '@sojourn/core/internal'
import { type Encryption, StoreCopy, Successor } from '@sojourn/store'
import { drain } from '../drain.js'
import type { Runtime } from '../runtime.js'
import { EventCopy } from './event-copy.js'

export interface ShardCopyOptions {
  /** The storages of the successors, whose leases this process holds. The caller closes them. */
  readonly storages: readonly Storage[]
  /** Returns the index in `storages` of the successor that gets a key. */
  readonly placeOf: (key: SessionKey) => number
  readonly encryption: Encryption | undefined
  /** Throws if the copy is no longer wanted. */
  readonly check: () => void
}

/** One attempt to freeze the shard. */
interface FreezeAttempt {
  /** True if this attempt closed the links, and so must reopen them if it is cancelled. */
  hasIsolated: boolean
  /** The write of the move marker, once it has started. */
  markerWrite: Promise<void> | undefined
}

/**
 * The copy of one shard's records and events.
 * @example const copy = await ShardCopy.begin(replica.runtime, options); while (!(await copy.step()));
 */
export class ShardCopy {
  readonly successors: readonly Successor[]
  readonly #runtime: Runtime
  readonly #records: StoreCopy
  readonly #events: EventCopy
  /** When the successors were last compacted to erase replaced data (monotonic). */
  #erasedAt: number
  #freezing: FreezeAttempt | undefined

  private constructor(
    runtime: Runtime,
    successors: readonly Successor[],
    { placeOf: successorIndexOf }: ShardCopyOptions,
  ) {
    const { store, settings } = runtime
    const { clock } = settings.ports
    const shared = { store, successors, successorOf: (key: SessionKey) => successors[successorIndexOf(key)]! }
    this.successors = successors
    this.#runtime = runtime
    this.#records = new StoreCopy({ ...shared, clock })
    this.#events = new EventCopy({ ...shared, maxBytes: settings.events.retainBytes })
    this.#erasedAt = clock.monotonic()
  }

  /**
   * Empties the successors, and starts a copy.
   * @throws STORE_FENCED if this process no longer runs the shard; the errors of `Successor.begin`
   */
  static async begin(runtime: Runtime, options: ShardCopyOptions): Promise<ShardCopy> {
    const { random } = runtime.settings.ports
    const successors: Successor[] = []
    await proveOwnership(runtime)
    for (const storage of options.storages) successors.push(await Successor.begin(storage, { ...options, random }))
    return new ShardCopy(runtime, successors, options)
  }

  get progress(): StoreCopy['progress'] {
    return this.#records.progress
  }

  get hasPeers(): boolean {
    return this.#runtime.settings.peers.size > 0
  }

  /** Copies the next part. Returns true if the successors have caught up. @throws STORE_FAILED, STORE_FENCED */
  async step(): Promise<boolean> {
    const { ports, erasureIntervalMs } = this.#runtime.settings
    // Keep erasing deleted data on schedule, because a region that is down can delay the switch for days.
    if (ports.clock.monotonic() - this.#erasedAt >= erasureIntervalMs) {
      this.#erasedAt = ports.clock.monotonic()
      for (const successor of this.successors) await successor.compact()
    }
    const areRecordsCopied = await this.#records.step()
    return (await this.#events.step()) && areRecordsCopied
  }

  /** Completes the calls that are waiting for other regions, as if they had timed out. */
  stopWaitingForPeers(): void {
    this.#runtime.reads.close()
    this.#runtime.writes.close()
  }

  /** Gives linked regions and working sinks a moment to receive the last commits. */
  async drain(): Promise<void> {
    const { store, links, outbox, settings } = this.#runtime
    await Promise.all([drain(store, links, settings.ports.clock), outbox.flush()])
  }

  /**
   * Stops the shard, completes the successors, and writes the move marker. Call it once no more calls are made.
   * @throws SHARD_MOVED after {@link unfreeze}; STORE_FAILED, STORE_FENCED
   */
  async freeze(attempt: string): Promise<void> {
    const { links } = this.#runtime
    const freezing: FreezeAttempt = { hasIsolated: !links.isIsolated, markerWrite: undefined }
    const throwIfCancelled = () => {
      if (this.#freezing !== freezing) throw new SojournError('SHARD_MOVED', 'the attempt to move is over')
    }
    this.#freezing = freezing
    links.isolate('the region moves')
    await this.#records.blockWrites()
    do throwIfCancelled()
    while (!(await this.#events.step()))
    await this.#records.finish(attempt, (successor) => this.#events.positionsIn(successor))
    throwIfCancelled()
    freezing.markerWrite = this.#records.writeMoveMarker(attempt)
    await freezing.markerWrite
  }

  /** @deprecated Use {@link freeze}. */
  readonly seal = this.freeze
  /** @deprecated Use {@link unfreeze}. */
  readonly unseal = this.unfreeze

  /** Cancels the switch. It may be called while the shard is being frozen. */
  async unfreeze(): Promise<void> {
    const freezing = this.#freezing
    if (freezing === undefined) return
    this.#freezing = undefined
    await freezing.markerWrite?.catch(() => {})
    await this.#records.unblockWrites(freezing.markerWrite !== undefined)
    if (freezing.hasIsolated && !this.#runtime.fenced) this.#runtime.links.rejoin()
  }

  /** Call it when the region has moved, or may have. Afterwards the replica can only be closed. */
  retire(): void {
    this.#runtime.retire(this.#records.retire())
  }

  close(): void {
    this.#records.close()
  }
}

/**
 * Checks that this process still owns the shard, by appending an empty entry, which the storage refuses to a previous
 * owner. Any later owner will therefore take over all leases that this process took before the call.
 * @example await proveOwnership(replica.runtime)
 * @throws STORE_FENCED, STORE_FAILED
 */
export const proveOwnership = async (runtime: Runtime): Promise<void> => {
  await runtime.store.notes.write()
}
