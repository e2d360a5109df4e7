/**
 * The session API that this process offers to the other processes of its region. It covers only the shards that run
 * here. A call for any other shard fails with SHARD_MOVED, and its caller looks for the new owner. Passing the call on
 * instead could send it in circles, because two processes can disagree about the owner.
 */
import {
  type Call,
  type Lifetimes,
  operationOf,
  type SessionApi,
  SessionCalls,
  type SessionKey,
} from '@sojourn/core/internal'
import type { ServedSessions } from '@sojourn/gateway'
import { shardOf } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import { shardMovedError } from './own-shard.js'
import type { Shards } from './shards.js'

/**
 * How many refused batches are remembered. Each other process has only one current batch for a shard, so this is ample.
 */
const MAX_REFUSED_BATCHES = 16_384
/** After this time, a read that waits for its shard to open returns to its caller, who knows how long it may wait. */
const OPENING_WAIT_MS = 1_000

export class ServedShards extends SessionCalls implements ServedSessions {
  readonly region: string
  readonly limits: RegionSettings['limits']
  readonly levels: RegionSettings['levels']
  readonly #settings: RegionSettings
  /** Returns undefined until the storage is connected. Other processes may call earlier. */
  readonly #shards: () => Shards | undefined
  /**
   * The batches (`router.ts`) of which a call was refused, oldest first. Their other calls are refused, too. A
   * shard can take calls again after a pause, and those would otherwise overtake the refused one.
   */
  readonly #refusedBatches = new Set<string | undefined>()

  constructor(settings: RegionSettings, shards: () => Shards | undefined, onCalled: () => void) {
    super((call) => {
      onCalled()
      return this.#perform(call)
    })
    this.region = settings.region
    this.limits = settings.limits
    this.levels = settings.levels
    this.#settings = settings
    this.#shards = shards
  }

  /**
   * Performs a call on a shard of this process.
   * @param shard given if the connection is bound to a shard. Otherwise, the call or its key names the shard
   * @throws SHARD_MOVED
   */
  #perform(call: Call, shard = call.context.shard ?? this.#shardOf(call)): unknown {
    const waits = operationOf(call.declaration) === 'get' && this.#shards()?.isOpening(shard)
    return waits ? this.#readOnceOpen(call, shard) : this.#performNow(call, shard)
  }

  /**
   * Lets a read wait until its shard has opened. If we refused it, the caller would retry every few milliseconds, and
   * slow the opening down. Writes are refused, so that their callers know that they had no effect.
   */
  async #readOnceOpen(call: Call, shard: number): Promise<unknown> {
    const { clock } = this.#settings
    const shards = this.#shards()!
    const deadline = clock.monotonic() + OPENING_WAIT_MS
    while (shards.isOpening(shard) && clock.monotonic() < deadline) await shards.nextChange()
    return this.#performNow(call, shard)
  }

  #performNow(call: Call, shard: number): unknown {
    const ownShard = this.#shards()?.own(shard)
    const { batch } = call.context
    const refused = this.#refusedBatches
    if (ownShard?.isOpen && !refused.has(batch)) return ownShard.perform(call)
    if (batch && refused.add(batch).size > MAX_REFUSED_BATCHES) refused.delete(refused.values().next().value)
    throw shardMovedError(shard)
  }

  #shardOf(call: Call): number {
    const shards = this.#shards()
    if (shards === undefined || shards.count === 1) return 0
    // A call without a key, such as a `create` that names no id, goes to any shard of this process.
    return call.key === undefined ? (shards.all[0]?.number ?? 0) : shardOf(call.key, shards.count)
  }

  /** Returns the session API of one shard. */
  shard(shard: number): SessionApi {
    return Object.assign(new SessionCalls((call) => this.#perform(call, shard)), {
      lifetimes: () => this.lifetimes(),
    })
  }

  override lifetimes(): Lifetimes {
    return this.#settings.lifetimes.current
  }

  override now(): number {
    return this.#settings.clock.now()
  }

  /** True if this process runs the session's shard, and that shard has caught up with the other regions. */
  runs(key: SessionKey): boolean {
    const shards = this.#shards()
    const ownShard = shards?.own(shardOf(key, shards.count))
    return ownShard?.isOpen === true && ownShard.replica.states.catchUp.isComplete
  }

  get states(): Shards | undefined {
    return this.#shards()
  }

  /** Ends the waits for other regions of a caller that has disconnected, in every shard. */
  abandon(caller: object): void {
    for (const { replica } of this.#shards()?.all ?? []) replica.abandon(caller)
  }
}
