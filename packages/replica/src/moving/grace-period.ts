/**
 * Keeps a region that has had peers from deciding alone, right after a start, to change its number of shards.
 * The app may be about to add those peers with `addPeer`, and they must agree.
 */
import type { ReplicaContext } from '../context.js'

const GRACE_MS = 60_000

export class GracePeriod {
  readonly #context: ReplicaContext
  /** When the replica was last seen to have peers, monotonic. */
  #hadPeersAt: number

  constructor(context: ReplicaContext) {
    const hadPeers = context.store.recovered.progress.vector.length > 0
    this.#context = context
    this.#hadPeersAt = hadPeers ? context.clock.monotonic() : Number.NEGATIVE_INFINITY
  }

  /** The reason to wait, or undefined if the region may decide now. */
  get reasonToWait(): string | undefined {
    const { settings, clock } = this.#context
    if (settings.peers.size > 0) this.#hadPeersAt = clock.monotonic()
    else if (clock.monotonic() < this.#hadPeersAt + GRACE_MS)
      return 'the region has had peers, and waits a minute for them to be added'
    return undefined
  }
}
