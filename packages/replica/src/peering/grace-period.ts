/**
 * Keeps a region that has had peers from deciding alone, right after a start, to change its storage format or its
 * number of shards. The app may be about to add those peers with `addPeer`, and they must agree.
 */
import type { Clock } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'

const GRACE_MS = 60_000

export interface GracePeriodOptions {
  readonly store: Pick<RecordStore, 'recovered'>
  readonly clock: Clock
  readonly peers: ReadonlyMap<string, unknown>
}

export class GracePeriod {
  readonly #options: GracePeriodOptions
  /** When the replica was last seen to have peers, monotonic. */
  #hadPeersAt: number

  constructor(options: GracePeriodOptions) {
    const hadPeers = options.store.recovered.progress.vector.length > 0
    this.#options = options
    this.#hadPeersAt = hadPeers ? options.clock.monotonic() : Number.NEGATIVE_INFINITY
  }

  /** The reason to wait, or undefined if the region may decide now. */
  get reasonToWait(): string | undefined {
    const { peers, clock } = this.#options
    if (peers.size > 0) this.#hadPeersAt = clock.monotonic()
    else if (clock.monotonic() < this.#hadPeersAt + GRACE_MS)
      return 'the region has had peers, and waits a minute for them to be added'
    return undefined
  }
}
