/** The events of a replica. */
import { EventEmitter } from 'node:events'
import {
  type Clock,
  type Conflict,
  checkOption,
  choiceRule,
  type EndReason,
  type ErrorCode,
  FUNCTION_RULE,
  type SessionKey,
} from '@sojourn/core/internal'
import type { LinkChange } from './peering/link-history.js'

export interface SessionEvent {
  /** See `sessionKey`. Events contain no ids, because ids are secrets. */
  readonly key: SessionKey
  /** `'local'`, or the region that sent it. */
  readonly origin: string
}

/** A problem that the replica tolerates. No acknowledged data is lost by it. */
export interface Fault {
  readonly code: ErrorCode
  readonly message: string
}

/** The events of a replica. Session events, except `refused`, are emitted after their commit is on the disk. */
export interface ReplicaEvents {
  created: [SessionEvent]
  /** A user logged in, or logged in again. */
  elevated: [SessionEvent]
  /** The session has a new secret; the old one may work for a grace. */
  rotated: [SessionEvent]
  /** A superseded secret was used after its grace: the user has an old id, or somebody has stolen one. */
  reused: [SessionEvent]
  /** The data changed. Renewals do not emit this event. */
  updated: [SessionEvent]
  /**
   * A concurrent write has overwritten or dropped an edit. In the pointer, `*` stands for an element of an array, or for
   * a key that may be personal data. A conflict between regions is usually emitted in both.
   */
  conflict: [SessionEvent & Conflict]
  ended: [SessionEvent & { readonly reason: EndReason }]
  /**
   * A deadline passed. If a renewal is still on its way from another region, the session can return; then it emits
   * `updated`.
   */
  expired: [SessionEvent & { readonly cause: 'idle' | 'absolute' }]
  /** The sessions of some commits, including renewals. For callers that cache sessions. */
  committed: [readonly SessionKey[]]
  /**
   * The sessions of commits that the disk refused. Earlier reads may have returned data that was never written. For
   * callers that cache sessions.
   */
  refused: [readonly SessionKey[]]
  /**
   * Another process has taken over the store. All calls fail with `STORE_FENCED` from now on, and the links are closed.
   * Close the replica, and call the new owner instead.
   */
  fenced: [Fault]
  link: [LinkChange]
  fault: [Fault]
}

/** A mapped type, so that the compiler reports a missing name. */
const NAMES: { readonly [name in keyof ReplicaEvents]: true } = {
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
export const EVENT_NAMES: readonly string[] = Object.keys(NAMES)
const NAME_RULE = choiceRule(EVENT_NAMES)

/** @throws INVALID_OPTION for an unknown event, or a listener that is not a function */
const checkListener = (name: unknown, listener: unknown): void => {
  checkOption(name, 'event', NAME_RULE)
  checkOption(listener, 'listener', FUNCTION_RULE)
}

/** Typed events that protect the replica from its listeners: their errors are thrown on a later turn. */
export class Events {
  readonly #emitter = new EventEmitter<ReplicaEvents>()
  readonly #clock: Clock

  constructor(clock: Clock) {
    this.#clock = clock
  }

  on<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): void {
    checkListener(name, listener)
    this.#emitter.on(name, listener as never)
  }

  off<K extends keyof ReplicaEvents>(name: K, listener: (...event: ReplicaEvents[K]) => void): void {
    checkListener(name, listener)
    this.#emitter.off(name, listener as never)
  }

  has(name: keyof ReplicaEvents): boolean {
    return this.#emitter.listenerCount(name) > 0
  }

  emit<K extends keyof ReplicaEvents>(name: K, body: ReplicaEvents[K][0]): void {
    try {
      ;(this.#emitter as EventEmitter).emit(name, body)
    } catch (error) {
      this.#clock.soon(() => {
        throw error
      })
    }
  }
}
