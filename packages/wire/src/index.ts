/** The entry point of `@sojourn/wire`: the messages of all protocols. */
/// <reference types="node" preserve="true" />

export {
  type Activity,
  type ActivitySample,
  type RegionUpdate,
  type SessionFigures,
  sessionFigures,
} from './admin/activity.js'
export {
  ADMIN_END_REASON,
  ADMIN_ROUTES,
  type AdminAnswer,
  type AdminCall,
  type AdminLine,
  type AdminLines,
  type AdminReceipt,
  type AdminRequest,
  type AdminRoute,
  adminError,
  adminRequest,
  adminTarget,
  DIGEST_SLICES,
  type Inspection,
  MAX_ADMIN_WAIT_MS,
  type NotifyResult,
  /** @deprecated Use `NotifyResult`. */
  type NotifyResult as Notice,
  RECENT_SESSIONS,
  type RecentSession,
} from './admin/admin.js'
export { callRate, callRates } from './admin/call-rates.js'
export { CONSOLE_CALLS, type ConsoleCall, type ConsoleUser } from './admin/console.js'
export { explainEnd, updateReceipt } from './admin/ends.js'
export {
  type EventOffset,
  type EventPosition,
  parsePosition,
  parseTime,
  positionPrefix,
  positionText,
} from './admin/event-position.js'
export {
  isAdminUrl,
  isPeerUrl,
  MAX_MEMBERS,
  MAX_URL_CHARS,
  type MemberEntry,
  memberEntries,
} from './admin/member-entry.js'
export { moveText } from './admin/move-text.js'
export type {
  AdminStatus,
  ClientsStatus,
  EventsStatus,
  LinkFailure,
  LinkReason,
  LinkStatus,
  MemberStatus,
  MemoryStatus,
  MoveStatus,
  ReplicaStatus,
  SinkStatus,
} from './admin/status.js'
export { connectionsOf } from './admin/status.js'
export {
  callFromRequest,
  callOf,
  editsRequestOf,
  requestOf,
  UNNUMBERED,
  wireOptionsIn,
  wireOptionsOf,
} from './client/calls.js'
export { decodeData, deepFreeze, encodeData, isDocument } from './client/data.js'
export {
  CALLS_PATH,
  callToJson,
  type JsonAnswer,
  type JsonError,
  type JsonServer,
  type JsonSession,
  MAX_TOKEN_BYTES,
} from './client/json-calls.js'
export { CALLS_BODY, callFromJson, errorToJson, itemToJson, resultToJson } from './client/json-requests.js'
export {
  type Answer,
  CLIENT_DIALECT,
  CLIENT_MAGIC,
  CLIENT_PROTOCOL,
  type ClientCapability,
  type ClientRequest,
  type CreatedAnswer,
  /** @deprecated Use `CreatedAnswer`. */
  type CreatedAnswer as MadeAnswer,
  type EditsRequest,
  type FailedAnswer,
  type FoundAnswer,
  /** @deprecated Use `FoundAnswer`. */
  type FoundAnswer as Found,
  type FromClient,
  type FromServer,
  type GetRequest,
  GRANT_MS,
  GRANTS,
  type Join,
  MAX_ATOMIC,
  MAX_COUNTERS,
  MAX_GREETING_BYTES,
  MAX_MESSAGE_BYTES,
  type PageAnswer,
  type PushedRevision,
  /** @deprecated Use `PushedRevision`. */
  type PushedRevision as Pushed,
  type ReceiptAnswer,
  type Revision,
  ROUTING,
  readFromClient,
  readFromServer,
  type ShardOwners,
  type SubjectPageAnswer,
  VERSION_STAMPS,
  type Welcome,
  type WireCreateOptions,
  type WireElevateOptions,
  type WireEndOptions,
  type WireLogin,
  type WireOptions,
  type WirePatchOptions,
  type WireReadOptions,
  type WireReplaceOptions,
  type WireRotateOptions,
  type WireSubjectEndOptions,
  type WireUpdateOptions,
  type WireWriteOptions,
  withRegionCapabilities,
  writeFromClient,
  writeFromServer,
} from './client/message.js'
export { adaptToServer, dataBytes, needsCapability, withoutCapability } from './client/needs.js'
export { applyRevision, revisionBetween } from './client/revision.js'
export { FIRST_STAMP, GRANTED_FLAG, STAMP_FILE_LENGTH, stampIndexOf } from './client/stamp-layout.js'
export { checkJson, type JsonOf, type JsonShape } from './json.js'
export {
  type LinkShard,
  ONLY_SHARD,
  parseLinkShard,
  shardCountInRefusal,
  shardRefusal,
  shardUrl,
  splitProofIn,
} from './link-shard.js'
export {
  type Acks,
  type DeliveryReport,
  /** @deprecated Use `DeliveryReport`. */
  type DeliveryReport as Delivered,
  type Digest,
  decodeMessage,
  encodeMessage,
  type FeedProgress,
  type Heartbeat,
  type Hello,
  LINK_DIALECT,
  LINK_MAGIC,
  LINK_PROTOCOL,
  type LinkCapability,
  type Message,
  NEEDED_CAPABILITIES,
  NONCE_BYTES,
  type Omission,
  type RecordRequest,
  /** @deprecated Use `RecordRequest`. */
  type RecordRequest as Want,
  type Records,
  type Resume,
  type Segment,
  type VersionQuery,
  /** @deprecated Use `VersionQuery`. */
  type VersionQuery as Ask,
  type VersionReply,
  /** @deprecated Use `VersionReply`. */
  type VersionReply as Tell,
  type Versions,
} from './message.js'
export {
  type Agreement,
  agreedCapabilities,
  checkAgreement,
  negotiate,
  type ProtocolOffer,
  protocolOfferOf,
} from './negotiation.js'
export { computeProof, sameProof, type Transcript } from './proof.js'
export { hostOfRegion, isRegionHost, REGION_HOSTS } from './region-host.js'
export { isRegionName, MAX_REGION_BYTES, REGION_NAMES } from './region-name.js'
export { firstKeyOf, MAX_SHARDS, shardOf } from './shard-of.js'
export { rangesOf } from './shard-ranges.js'
