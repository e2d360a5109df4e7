/**
 * Decides how long a shard waits for silent peers when it *returns* after a stop or an outage (ADR 9).
 *
 * The longer a region was away, the more logouts it lacks, and the less a further delay matters. So the wait grows with
 * the length of the absence (`returnWaitMs`). It counts from a peer's last progress, so that a gap in a long catch-up
 * does not end it. Times are monotonic.
 */
import type { ReplicaContext } from '../../context.js'
import type { WaitedTimes } from './handoff-state.js'

export class ReturnWait {
  readonly #context: ReplicaContext
  /** The peers whose commits the shard may still lack. `leastMs` is the wait that applies after any absence. */
  readonly #peers = new Map<string, { progressedAt: number; leastMs: number }>()

  constructor(context: ReplicaContext, waitedMs: WaitedTimes = []) {
    const now = context.clock.monotonic()
    const waited = new Map(waitedMs)
    this.#context = context
    for (const peer of context.settings.peers.keys())
      this.#peers.set(peer, { progressedAt: now - (waited.get(peer) ?? 0), leastMs: 0 })
  }

  /** Returns the time at which the wait for a peer ends, unless that makes progress. */
  endOf(peer: string): number {
    const { progressedAt = -Infinity, leastMs = 0 } = this.#peers.get(peer) ?? {}
    return progressedAt + Math.max(leastMs, this.#context.settings.returnWaitMs?.(peer) ?? 0)
  }

  /** Call it when more commits of a peer have arrived here, or at a relay. */
  onProgress(peer: string): void {
    const { clock, settings } = this.#context
    if (this.#peers.has(peer))
      this.#peers.set(peer, { progressedAt: clock.monotonic(), leastMs: settings.linkTimeoutMs })
  }

  /** Call it when a relay has passed on all commits of a peer. */
  end(peer: string): void {
    this.#peers.delete(peer)
  }

  /** Leaves out a time in which the shard has not run. */
  postpone(ms: number): void {
    for (const wait of this.#peers.values()) wait.progressedAt += ms
  }

  get waitedMs(): WaitedTimes {
    const now = this.#context.clock.monotonic()
    return [...this.#peers].map(([peer, wait]) => [peer, now - wait.progressedAt])
  }
}
