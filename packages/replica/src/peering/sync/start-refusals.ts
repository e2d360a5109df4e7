/**
 * Notices that all peers refuse a shard at its start, as they do after a restart with a wrong secret.
 *
 * The peers then run, and have taken over the region's clients, whose logouts cannot arrive here. So the shard is stale,
 * and sends new clients after them. That is decided once, and only a link takes it back. If the answer followed the
 * state of the peers, the apps of one region would end up at different servers.
 *
 * The exception is a shard that starts *ahead*, with writes that no peer has confirmed. It may be the peers that have
 * the wrong secret, and clients that moved there would lose those writes.
 *
 * The tracker reports a refusal only if all of these hold:
 * - The shard is starting. Later, it may have logouts that its clients would leave behind.
 * - The shard has dialed the peer. Anybody can claim a peer's name on an incoming connection.
 * - The store has been in sync with a peer before. Otherwise, the peers have none of its sessions.
 */
import type { HandoffState } from './handoff-state.js'

export class StartRefusals {
  /** The peers that have refused so far. Undefined if the start is over. */
  #refusing: Set<string> | undefined
  #areFromAll: boolean
  /** True if the shard was ahead at its start. Later writes do not count, because its clients may have left by then. */
  readonly wasAhead: boolean

  constructor({ phase, inSyncWith, isRefusedByAll = false, isAhead = false }: HandoffState) {
    this.wasAhead = isAhead
    this.#refusing = phase.name === 'starting' && inSyncWith.length === 0 ? new Set() : undefined
    this.#areFromAll = isRefusedByAll
  }

  get areFromAll(): boolean {
    return this.#areFromAll
  }

  add(region: string, peers: readonly string[]): void {
    const refusing = this.#refusing
    if (refusing === undefined) return
    refusing.add(region)
    this.#areFromAll ||= peers.every((peer) => refusing.has(peer))
  }

  /** Call it when a peer has linked, or the last one was removed. */
  clear(): void {
    this.#refusing = undefined
    this.#areFromAll = false
  }
}
