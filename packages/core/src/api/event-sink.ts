/**
 * The port through which session events, such as logins and ends, reach a broker or a database. Events are CloudEvents
 * 1.0. `@sojourn/events` has the implementations.
 */

import type { Clock } from '../base/ports/ports.js'
import type { Data } from '../crdt/document/value.js'
import type { EndReason } from '../crdt/record/lifetime.js'
import type { SessionKey } from '../crdt/record/session-id.js'

/**
 * The transitions of a session, and two other kinds: `state` is a snapshot of a session, and `gap` says that a sink
 * fell so far behind that transitions were dropped. The journal stores a kind by its index, so add new ones at the end.
 */
export const EVENT_KINDS = [
  'created',
  'elevated',
  'updated',
  'rotated',
  'reused',
  'ended',
  'expired',
  'revived',
  'state',
  'gap',
] as const

export type EventKind = (typeof EVENT_KINDS)[number]

export const EVENT_TYPE_PREFIX = 'sojourn.session.'

/** The id suffix of an `ended` event that lacks details. A region that had the session sends the id without it. */
export const PARTIAL_SUFFIX = '-partial'

/** The payload of an event. Times are in RFC 3339. Fields that do not apply are missing. */
export interface EventData {
  /** The user who is logged in. */
  readonly subject?: string
  readonly device?: string
  readonly auth?: { readonly time: string; readonly acr?: string; readonly amr?: readonly string[] }
  readonly createdAt?: string
  readonly expiresAt?: string
  /** Why the session ended, or which deadline passed. */
  readonly reason?: EndReason | 'idle' | 'absolute'
  /** The parts of the session's data that the sink may see. */
  readonly session?: Data
  /** In `state` events. */
  readonly state?: 'live' | 'ended' | 'expired'
  /** In `state` events for sinks with `records`: the whole record in Base64, from which a region can be restored. */
  readonly record?: string
  /** In `gap` events: events after this time may be missing. */
  readonly since?: string
  /** In dead letters: the sink that rejected the event, and its reason. */
  readonly rejected?: { readonly sink: string; readonly reason: string }
}

/** An event in the JSON format of CloudEvents 1.0. It never contains a session id. */
export interface CloudEvent {
  readonly specversion: '1.0'
  /** The same in every region and in every delivery. Consumers drop duplicates by it. */
  readonly id: string
  /** The same in every region, because CloudEvents identifies an event by source and id. */
  readonly source: string
  readonly type: `${typeof EVENT_TYPE_PREFIX}${EventKind}`
  /** The session's handle. Missing in `gap` events. */
  readonly subject?: SessionKey
  /** The time of the transition, in RFC 3339. */
  readonly time: string
  /** The region that delivered the event. */
  readonly region: string
  /** The position in that region's journal, from which a replay can start. */
  readonly position?: string
  readonly data: EventData
}

export const eventKind = ({ type }: Pick<CloudEvent, 'type'>): EventKind =>
  type.slice(EVENT_TYPE_PREFIX.length) as EventKind

/** An event that the destination will never accept. It becomes a dead letter. */
export interface RejectedEvent {
  readonly id: string
  readonly reason: string
}

export interface SinkContext {
  readonly region: string
  readonly clock: Clock
}

/**
 * A destination of events. A process opens a sink once for all its shards, and calls one method at a time. After a
 * failure or a timeout it calls `close`, waits, opens the sink again and repeats the batch, so a sink needs no retries.
 */
export interface EventSink {
  /** Identifies the sink in metrics, and its position in the journal. A renamed sink receives only new events. */
  readonly name: string
  /** Default: all transitions. `gap` events, and the `state` events after them, are always delivered. */
  readonly types?: readonly EventKind[] | undefined
  /** JSON pointers to the session data that events contain. Default: `'none'`. */
  readonly data?: readonly string[] | 'all' | 'none' | undefined
  /** If true, the sink gets a `state` event with `record` for each commit, including renewals, instead of transitions. */
  readonly records?: boolean | undefined
  /** The most events in one `send`, if the sink needs smaller batches than the default. */
  readonly maxBatchEvents?: number | undefined
  /** Receives the rejected events. Default: they are only counted and reported. */
  readonly deadLetters?: EventSink | undefined
  /** Connects. Rejects if the destination cannot be used. */
  open(context: SinkContext): Promise<void>
  /**
   * Resolves when the destination has stored all events, in order for each session, except for those that it returns.
   * Rejects if that is not certain.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: an async function without a result is a valid implementation
  send(events: readonly CloudEvent[]): Promise<readonly RejectedEvent[] | void>
  /** Releases everything. It may be called at any time, also twice or while another call is pending. */
  close(): Promise<void>
}
