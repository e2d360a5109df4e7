/** Copies a running shard to its successors, and seals it while the region decides whether it moves (ADR 52). */
import { type SessionKey, SojournError, type Storage } from '@sojourn/core/internal'
import { type Encryption, StoreCopy, Successor } from '@sojourn/store'
import { drain } from '../drain.js'
import type { Runtime } from '../runtime.js'
import { EventCopy } from './event-copy.js'

export interface ShardCopyOptions {
  /** Those of the successors, whose leases this process has. The caller closes them. */
  readonly storages: readonly Storage[]
  /** The place of a key's successor among them. */
  readonly placeOf: (key: SessionKey) => number
  readonly encryption: Encryption | undefined
  /** Throws if the copy is no longer wanted. */
  readonly check: () => void
}

/** One attempt to seal the shard. */
interface Freezing {
  /** True if the seal has closed the links. */
  hasIsolated: boolean
  marking: Promise<void> | undefined
}

/** @example const copy = await ShardCopy.begin(replica.runtime, options); while (!(await copy.step())); */
export class ShardCopy {
  readonly successors: readonly Successor[]
  readonly #runtime: Runtime
  readonly #records: StoreCopy
  readonly #events: EventCopy
  /** When the successors' files were last rid of replaced data, monotonic. */
  #erasedAt: number
  #sealing: Freezing | undefined

  private constructor(runtime: Runtime, successors: readonly Successor[], { placeOf }: ShardCopyOptions) {
    const { store, settings } = runtime
    const { clock } = settings.ports
    const shared = { store, successors, successorOf: (key: SessionKey) => successors[placeOf(key)]! }
    this.successors = successors
    this.#runtime = runtime
    this.#records = new StoreCopy({ ...shared, clock })
    this.#events = new EventCopy({ ...shared, maxBytes: settings.events.retainBytes })
    this.#erasedAt = clock.monotonic()
  }

  /** Empties the successors. @throws STORE_FENCED if this process no longer runs the shard; those of `Successor.begin` */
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

  /** Copies a part. Returns true if the successors have caught up. @throws STORE_FAILED, STORE_FENCED */
  async step(): Promise<boolean> {
    const { ports, erasureIntervalMs } = this.#runtime.settings
    // A region that is down can delay the switch for days.
    if (ports.clock.monotonic() - this.#erasedAt >= erasureIntervalMs) {
      this.#erasedAt = ports.clock.monotonic()
      for (const successor of this.successors) await successor.compact()
    }
    const hasRecords = await this.#records.step()
    return (await this.#events.step()) && hasRecords
  }

  /** Answers the calls that wait for other regions, as after their timeout. */
  hurry(): void {
    this.#runtime.reads.close()
    this.#runtime.writes.close()
  }

  /** Gives linked regions and working sinks a moment to take the last commits. */
  async drain(): Promise<void> {
    const { store, links, outbox, settings } = this.#runtime
    await Promise.all([drain(store, links, settings.ports.clock), outbox.flush()])
  }

  /**
   * Stops the shard, completes the successors, and marks the shard. Call it when no calls are made any more.
   * @throws SHARD_MOVED after {@link unfreeze}; STORE_FAILED, STORE_FENCED
   */
  async freeze(attempt: string): Promise<void> {
    const { links } = this.#runtime
    const sealing: Freezing = { hasIsolated: !links.isIsolated, marking: undefined }
    const check = () => {
      if (this.#sealing !== sealing) throw new SojournError('SHARD_MOVED', 'the attempt to move is over')
    }
    this.#sealing = sealing
    links.isolate('the region moves')
    await this.#records.hold()
    do check()
    while (!(await this.#events.step()))
    await this.#records.finish(attempt, (successor) => this.#events.positionsIn(successor))
    check()
    sealing.marking = this.#records.writeMoveMarker(attempt)
    await sealing.marking
  }

  /** @deprecated Use {@link freeze}. */
  readonly seal = this.freeze
  /** @deprecated Use {@link unfreeze}. */
  readonly unseal = this.unfreeze

  /** Cancels the switch. It may be called while the shard is being frozen. */
  async unfreeze(): Promise<void> {
    const sealing = this.#sealing
    if (sealing === undefined) return
    this.#sealing = undefined
    await sealing.marking?.catch(() => {})
    await this.#records.release(sealing.marking !== undefined)
    if (sealing.hasIsolated && !this.#runtime.fenced) this.#runtime.links.rejoin()
  }

  /** The region has moved, or may have. The replica can only be closed now. */
  retire(): void {
    this.#runtime.retire(this.#records.retire())
  }

  close(): void {
    this.#records.close()
  }
}

/**
 * Appends an empty entry, which the storage refuses to a former owner. A later owner then takes all leases that this
 * process has taken before.
 * @example await proveOwnership(replica.runtime)
 * @throws STORE_FENCED, STORE_FAILED
 */
export const proveOwnership = async (runtime: Runtime): Promise<void> => {
  await runtime.store.notes.write()
}
