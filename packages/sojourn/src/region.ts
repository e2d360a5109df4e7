/** The entry point `sojourn/region`: a region, without the adapters. */
export {
  /** @deprecated Internal. */
  fillRegion,
  /** @deprecated Internal. */
  forgetRestored,
  /** @deprecated Internal. */
  hostRegion,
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
