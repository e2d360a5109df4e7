/** The entry point of `@sojourn/wire`: the messages of all protocols. */
/// <reference types="node" preserve="true" />

export * from './admin/activity.js'
export type {
  /** @deprecated Use `NotifyResult`. */
  NotifyResult as Notice,
} from './admin/admin.js'
export * from './admin/admin.js'
export * from './admin/call-rates.js'
export { CONSOLE_CALLS, type ConsoleCall, type ConsoleUser } from './admin/console.js'
export * from './admin/ends.js'
export * from './admin/event-position.js'
export * from './admin/impairments.js'
export * from './admin/link-states.js'
export * from './admin/member-entry.js'
export * from './admin/move-text.js'
export * from './admin/status.js'
export * from './admin/verify-text.js'
export * from './client/calls.js'
export * from './client/data.js'
/** @deprecated Internal. */
export { MAX_ATOMIC, MAX_COUNTERS } from './client/field-forms.js'
export * from './client/generation-layout.js'
export * from './client/json-calls.js'
export * from './client/json-requests.js'
/** @deprecated Internal. */
export { UNREPORTED_VERSION } from './client/json-versions.js'
export type {
  /** @deprecated Use `CreatedAnswer`. */
  CreatedAnswer as MadeAnswer,
  /** @deprecated Use `FoundAnswer`. */
  FoundAnswer as Found,
  /** @deprecated Use `PushedRevision`. */
  PushedRevision as Pushed,
} from './client/message.js'
export * from './client/message.js'
export * from './client/needs.js'
export * from './client/probe.js'
export * from './client/revision.js'
export { OPTION_CODECS, type WireOptions, type WireReadOptions } from './client/wire-options.js'
export { checkJson, type JsonOf, type JsonShape } from './json.js'
export * from './link-shard.js'
export type {
  /** @deprecated Use `DeliveryReport`. */
  DeliveryReport as Delivered,
  /** @deprecated Use `RecordRequest`. */
  RecordRequest as Want,
  /** @deprecated Use `VersionQuery`. */
  VersionQuery as Ask,
  /** @deprecated Use `VersionReply`. */
  VersionReply as Tell,
} from './message.js'
export * from './message.js'
export * from './negotiation.js'
export * from './proof.js'
export * from './region-host.js'
export * from './region-name.js'
export * from './shard-of.js'
export * from './shard-ranges.js'
