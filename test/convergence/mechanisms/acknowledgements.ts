/** [QUO-5] Checks that a region has each write at the moment at which it counts the write as received. */
import assert from 'node:assert/strict'
import { joinRecords, recordVersion, type SessionRecord } from '@sojourn/core/internal'
import type { Replica } from '@sojourn/replica'

/** A record that a region must include once it has a feed through a sequence. */
interface Debt {
  readonly region: string
  readonly feed: string
  readonly sequence: number
  readonly key: string
  readonly record: SessionRecord
}

export class Acknowledgements {
  readonly #debts = new Set<Debt>()
  readonly #tooEarly: string[] = []

  /** Notes a write that this region has just made. */
  async add({ runtime: { store, settings } }: Replica, key: string): Promise<void> {
    const stored = await store.journaled(key)
    assert(stored.state === 'held')
    const { sequence, record } = stored
    for (const region of settings.peers.keys()) this.#debts.add({ region, feed: store.actor, sequence, key, record })
  }

  /** Looks up the writes that a region has counted as received since the last call. */
  async review({ runtime: { store, settings, progress } }: Replica): Promise<void> {
    for (const debt of this.#debts) {
      const { region, feed, sequence, key, record } = debt
      if (region !== settings.region || progress.through(feed) < sequence) continue
      this.#debts.delete(debt)
      const stored = await store.journaled(key)
      if (stored.state !== 'held' || recordVersion(joinRecords(stored.record, record)) !== recordVersion(stored.record))
        this.#tooEarly.push(`${region} has acknowledged commit ${sequence} without its write`)
    }
  }

  check(): void {
    assert.deepEqual(this.#tooEarly, [])
  }
}
