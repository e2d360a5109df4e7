/** The read-only view of the index that the store exposes. Only the store itself may change the index. */
import type { SessionIndex } from './session-index.js'

export type IndexView = Pick<
  SessionIndex,
  | 'size'
  | 'has'
  | 'get'
  | 'isCorrupt'
  | 'isDue'
  | 'originOf'
  | 'keys'
  | 'keysOfSubject'
  | 'keysWithSubject'
  | 'cutoffKeys'
  | 'latestLive'
  | 'snapshotFeed'
  | 'openFeed'
  | 'nextInFeed'
  | 'nextKeys'
  | 'closeFeed'
  | 'nextDue'
  | 'firstDue'
  | 'sum'
  | 'rangeSums'
  | 'sumsBelow'
  | 'versionsIn'
>
