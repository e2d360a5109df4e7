/**
 * Tells a process without shards whether the region's storage refuses writes, which only the owners of shards notice.
 * `health()` cannot wait, so from its first call on, this asks for the status of one shard after another.
 */
import { type Clock, Task } from '@sojourn/core/internal'
import type { Membership } from '../membership.js'

const INTERVAL_MS = 3_000

export class StorageWatch {
  readonly #membership: () => Membership
  readonly #task: Task
  #isStarted = false
  #isRefusing = false
  #shard = 0

  constructor(clock: Clock, membership: () => Membership) {
    this.#membership = membership
    this.#task = new Task(clock)
  }

  /** Returns true if the storage refused writes at the latest answer. The first call starts the questions. */
  check(): boolean {
    if (!this.#isStarted) this.#task.after(0, () => this.#poll())
    this.#isStarted = true
    return this.#isRefusing
  }

  async #poll(): Promise<void> {
    // An owner that does not answer is no sign of a full storage.
    this.#isRefusing = await this.#ask().catch(() => false)
    if (!this.#isRefusing) this.#shard++
    this.#task.after(INTERVAL_MS, () => this.#poll())
  }

  async #ask(): Promise<boolean> {
    const { shards, processes } = this.#membership()
    const shard = this.#shard % shards.count
    const owner = shards.roster.owners[shard]
    if (shards.all.length > 0 || owner === undefined || owner.id === shards.member.id) return false
    const statuses = await processes.askOnce(owner, { call: 'status', args: [], shards: [shard], of: shards.count })
    return Object(statuses)[shard]?.isRefusingWrites === true
  }

  close(): void {
    void this.#task.close()
  }
}
