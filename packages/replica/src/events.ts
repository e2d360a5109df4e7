/** The events that a replica emits to listeners in its process. Durable events for sinks are in `outbox/`. */
import { EventEmitter } from 'node:events'
import type { Clock, Conflict, EndReason, ErrorCode, SessionKey } from '@sojourn/core/internal'
import type { LinkChange } from './peering/connecting/link-history.js'

export interface SessionEvent {
  /** The session's public name. Events contain no ids, because ids are secrets. */
  readonly handle: SessionKey
  /** `'local'`, or the region that sent the write. */
  readonly origin: string
}

interface EndEvent extends SessionEvent {
  /** The session's user. It is missing for a visitor, and if the end has arrived here before the login. */
  readonly subject?: string
}

/** A problem that the replica tolerates without losing acknowledged data. */
export interface Fault {
  readonly code: ErrorCode
  readonly message: string
}

/** The events of a replica. Session events, except `refused`, are emitted after their commit is on the disk. */
export interface ReplicaEvents {
  created: [SessionEvent]
  /** A user logged in, or logged in again. */
  elevated: [SessionEvent]
  /** The session has a new secret. The old one may still work during a grace period. */
  rotated: [SessionEvent]
  /** A superseded secret was used after its grace period: either the user has an old id, or somebody stole one. */
  reused: [SessionEvent]
  /** The data changed. Renewals do not emit this event. */
  updated: [SessionEvent]
  /**
   * A concurrent write has overwritten or dropped an edit. In the pointer, `*` stands for an element of an array, or for
   * a key that may be personal data. A conflict between regions is usually emitted in both.
   */
  conflict: [SessionEvent & Conflict]
  ended: [EndEvent & { readonly reason: EndReason }]
  /**
   * A deadline passed. If a renewal from another region is still in flight, the session can come back, and then emits
   * `updated`.
   */
  expired: [EndEvent & { readonly cause: 'idle' | 'absolute' }]
  /** The keys of sessions that were just committed, including renewals. Caches use it for invalidation. */
  committed: [readonly SessionKey[]]
  /**
   * The keys of sessions whose commits the disk refused. Caches must drop them, because they may hold data that was
   * never written.
   */
  refused: [readonly SessionKey[]]
  /**
   * Another process has taken over the store. All calls fail with `STORE_FENCED` from now on, and the links are closed.
   * Close the replica, and call the new owner instead. A region from `openRegion` does that by itself, and goes on.
   */
  fenced: [Fault]
  /** A link to a peer has changed its state. */
  link: [LinkChange]
  fault: [Fault]
}

/** A mapped type, so that the compiler reports a missing name. */
const EVENT_NAME_SET: { readonly [name in keyof ReplicaEvents]: true } = {
  created: true,
  elevated: true,
  rotated: true,
  reused: true,
  updated: true,
  conflict: true,
  ended: true,
  expired: true,
  committed: true,
  refused: true,
  fenced: true,
  link: true,
  fault: true,
}
export const EVENT_NAMES: readonly string[] = Object.keys(EVENT_NAME_SET)

/**
 * A typed emitter that protects the replica and the other listeners, such as a region's own, from a listener's error.
 * It is rethrown on a later tick.
 */
export class Events {
  readonly #emitter = new EventEmitter<ReplicaEvents>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  on<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): void {
    this.#emitter.on(name, listener as never)
  }

  off<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): void {
    this.#emitter.off(name, listener as never)
  }

  has(name: keyof ReplicaEvents): boolean {
    return this.#emitter.listenerCount(name) > 0
  }

  emit<K extends keyof ReplicaEvents>(name: K, payload: ReplicaEvents[K][0]): void {
    for (const listener of (this.#emitter as EventEmitter).listeners(name))
      try {
        listener.call(this.#emitter, payload)
      } catch (error) {
        this.#clock.soon(() => {
          throw error
        })
      }
  }
}
