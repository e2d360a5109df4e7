/** The entry point `sojourn/region`: a region, without the adapters. */

export type {
  CreateOptions,
  Data,
  Duration,
  ElevateOptions,
  EndHandleOptions,
  EndOptions,
  EndReceipt,
  EndSubjectOptions,
  Level,
  Lifetimes,
  Limits,
  Member,
  MergePatch,
  ReadOptions,
  ReplaceOptions,
  Roster,
  RotateOptions,
  Session,
  SessionApi,
  SessionKey,
  StoredSession,
  SubjectSession,
  TouchOptions,
  Update,
  UpdateHandleOptions,
  UpdateOptions,
  Value,
  WriteOptions,
} from '@sojourn/core'
export {
  /** @deprecated Internal. */
  fillRegion,
  /** @deprecated Internal. */
  forgetRestored,
  type Health,
  /** @deprecated Internal. */
  hostRegion,
  type InspectedSession,
  /** @deprecated Internal. */
  isRestored,
  type MoveStatus,
  /** @deprecated Internal. */
  notedOptions,
  /** @deprecated Internal. */
  notedSession,
  openRegion,
  /** @deprecated Internal. */
  ownAddress,
  type ProcessSockets,
  Region,
  /** @deprecated Internal. */
  type RegionHost,
  type RegionOptions,
  type RegionPorts,
  type RegionStatus,
  /** @deprecated Internal. */
  regionAt,
  type ShardStatus,
  /** @deprecated Internal. */
  visitRegion,
} from '@sojourn/region'
export type { Replica } from '@sojourn/replica'
