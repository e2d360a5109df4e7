/** Finds the logouts and other writes that would be lost if a replica that closes were never started again. */
import type { SessionKey } from '@sojourn/core/internal'
import type { RecordStore } from '@sojourn/store'
import type { ReplicaContext } from '../../context.js'
import type { Backlogs } from './backlogs.js'

/** @internal The text of the warning `SOJOURN_UNSENT_LOGOUTS`. */
export const UNSENT_LOGOUTS =
  'closed with logouts that no other region has confirmed, so those users may still be logged in there. ' +
  'The region sends them when it runs with a link again. Do not remove it or delete its storage before that'

/**
 * True if a session was ended here, and no peer has confirmed that. One peer is enough, because it passes the end on.
 * Call it after the links have closed, which leave their progress in the backlogs. Before they have opened, it uses the
 * confirmations of the last checkpoint.
 */
export const hasUnsentLogouts = (context: ReplicaContext, backlogs: Backlogs): boolean =>
  hasUnsent(context, 'ends', (region) => Math.max(backlogs.heldBy(region), backlogs.of(region).endsStoredThrough))

/** Like {@link hasUnsentLogouts}, for all writes. */
export const hasUnsentWrites = (context: ReplicaContext, backlogs: Backlogs): boolean =>
  hasUnsent(context, 'all', (region) => backlogs.heldBy(region))

const hasUnsent = (
  { settings, store }: ReplicaContext,
  kind: 'all' | 'ends',
  confirmedBy: (region: string) => number,
): boolean => {
  if (settings.peers.size === 0) return false
  const records = store.index.snapshotFeed(Math.max(...[...settings.peers.keys()].map(confirmedBy)), kind)
  for (let index = 0; index < records.length; index++)
    if (!cameFromPeer(store, records.keys(index, 1)[0]!, records.sequenceAt(index))) return true
  return false
}

/**
 * True if a commit is known to have come from a peer. The index knows that only if the whole record did, and the
 * journal's tail only for recent commits.
 */
const cameFromPeer = ({ index, tail }: RecordStore, key: SessionKey, sequence: number): boolean => {
  if (index.originOf(key)) return true
  const [commit] = tail.after(sequence - 1)
  return commit?.sequence === sequence && commit.origin !== undefined
}
