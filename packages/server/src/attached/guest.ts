/** The former name and options of `AttachedRegion`. */
import { AttachedRegion, type AttachedRegionOptions } from './attached-region.js'

interface GuestOptions {
  readonly visit: AttachedRegionOptions['attachTo']
  readonly showData: AttachedRegionOptions['showData']
  readonly others: AttachedRegionOptions['otherRegions']
  readonly failed: AttachedRegionOptions['onError']
}

/** @deprecated Use `AttachedRegion`. */
export type Guest = AttachedRegion

/** @internal @deprecated Use `AttachedRegion.attach`. */
export const Guest = {
  join: ({ visit, showData, others, failed }: GuestOptions): Promise<Guest> =>
    AttachedRegion.attach({ attachTo: visit, showData, otherRegions: others, onError: failed }),
}
