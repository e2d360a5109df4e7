/** Keeps a region that has had peers from deciding alone right after its start, because an app may add them later. */
import type { Clock } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'

const ALONE_MS = 60_000

export interface GracePeriodOptions {
  readonly store: Pick<RecordStore, 'recovered'>
  readonly clock: Clock
  readonly peers: ReadonlyMap<string, unknown>
}

export class GracePeriod {
  readonly #options: GracePeriodOptions
  /** When the replica was last seen to have peers, monotonic. */
  #accompaniedAt: number

  constructor(options: GracePeriodOptions) {
    const hadPeers = options.store.recovered.progress.vector.length > 0
    this.#options = options
    this.#accompaniedAt = hadPeers ? options.clock.monotonic() : Number.NEGATIVE_INFINITY
  }

  /** The reason to wait, if there is one. */
  get wait(): string | undefined {
    const { peers, clock } = this.#options
    if (peers.size > 0) this.#accompaniedAt = clock.monotonic()
    else if (clock.monotonic() < this.#accompaniedAt + ALONE_MS)
      return 'the region has had peers, and waits a minute for them to be added'
    return undefined
  }
}
