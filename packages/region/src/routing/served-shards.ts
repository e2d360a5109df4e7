/** Serves the shards that this process runs to the other processes of the region. */
import {
  type CallName,
  type Level,
  type Lifetimes,
  type Limits,
  type SessionApi,
  SessionCalls,
  type SessionKey,
} from '@sojourn/core/internal'
import type { Served } from '@sojourn/gateway'
import { shardOf } from '@sojourn/wire'
import type { RegionSettings } from '../options.js'
import { keyIn } from '../shard-number.js'
import { moved } from '../shards/own-shard.js'
import type { Shards } from '../shards/shards.js'

type Changed = (keys: readonly SessionKey[]) => void

/** A call about a shard that runs elsewhere fails with SHARD_MOVED, so that it is never passed around in circles. */
export class ServedShards extends SessionCalls implements Served {
  readonly #settings: RegionSettings
  /** Undefined until the storage is connected. Other processes may call earlier. */
  readonly #shards: () => Shards | undefined
  readonly #listeners = { committed: new Set<Changed>(), refused: new Set<Changed>() }

  constructor(settings: RegionSettings, shards: () => Shards | undefined) {
    super((name, args) => this.#perform(name, args))
    this.#settings = settings
    this.#shards = shards
  }

  #perform(name: CallName, args: readonly unknown[], shard = this.#shardOf(name, args)): unknown {
    const own = this.#shards()?.own(shard)
    if (own === undefined) throw moved(shard)
    return own.perform(name, args)
  }

  #shardOf(name: CallName, args: readonly unknown[]): number {
    const { count = 1, all = [] } = this.#shards() ?? {}
    const key = keyIn(name, args)
    // The caller runs no shard itself, and leaves the choice to this process.
    return key === undefined ? (all[0]?.number ?? 0) : shardOf(key, count)
  }

  /** The sessions of one shard. */
  shard(shard: number): SessionApi {
    return Object.assign(new SessionCalls((name, args) => this.#perform(name, args, shard)), {
      lifetimes: () => this.lifetimes(),
    })
  }

  override lifetimes(): Lifetimes {
    return this.#settings.lifetimes
  }

  override now(): number {
    return this.#settings.clock.now()
  }

  get region(): string {
    return this.#settings.region
  }

  get limits(): Limits {
    return this.#settings.limits
  }

  get levels(): { readonly read: Level; readonly write: Level } {
    return this.#settings.levels
  }

  abandon(caller: object): void {
    for (const { replica } of this.#shards()?.all ?? []) replica.abandon(caller)
  }

  on(name: 'committed' | 'refused', listener: Changed): void {
    this.#listeners[name].add(listener)
  }

  off(name: 'committed' | 'refused', listener: Changed): void {
    this.#listeners[name].delete(listener)
  }

  changed(name: 'committed' | 'refused', keys: readonly SessionKey[]): void {
    for (const listener of this.#listeners[name]) listener(keys)
  }
}
