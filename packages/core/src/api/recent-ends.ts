/**
 * The `recentEnds` call, with which a process polls for sessions that have ended in any shard. Adapters use it to close
 * the sockets of those sessions.
 */

import type { SessionKey } from '../crdt/record/session-id.js'
import type { RecentEndsOptions } from './options.generated.js'

/** The maximum number of handles that a shard remembers, and that one answer contains. */
export const MAX_RECENT_ENDS = 8_192

export interface RecentEnds {
  /** One opaque cursor for each shard, to pass as the option `since` of the next call. */
  readonly positions: readonly string[]
  /** The sessions that ended or expired after `since`. Undefined if the cursors in `since` are unknown or too old. */
  readonly handles?: readonly SessionKey[] | undefined
}

/** For adapters, not for applications. */
export interface RecentEndsCall {
  recentEnds(options?: RecentEndsOptions): Promise<RecentEnds>
}

/** Combines the answers of all shards, given in the order of the shards. */
export const joinRecentEnds = (answers: readonly RecentEnds[]): RecentEnds => {
  const handles = answers.flatMap((answer) => answer.handles ?? [])
  const isComplete = handles.length <= MAX_RECENT_ENDS && answers.every((answer) => answer.handles)
  return { positions: answers.flatMap(({ positions }) => positions), handles: isComplete ? handles : undefined }
}
