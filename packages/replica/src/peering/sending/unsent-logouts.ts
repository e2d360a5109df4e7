/** Finds the logouts that would be lost if a replica that closes were never started again. */
import type { ReplicaContext } from '../../context.js'
import type { Backlogs } from './backlogs.js'

const KEYS_PER_STEP = 256

/** @internal The text of the warning `SOJOURN_UNSENT_LOGOUTS`. */
export const UNSENT_LOGOUTS =
  'closed with logouts that no other region has confirmed, so those users may still be logged in there. ' +
  'The region sends them when it runs with a link again. Do not remove it or delete its storage before that'

/**
 * True if a session was ended here, and no peer has confirmed that. One peer is enough, because it passes the end on.
 * A restart forgets where an end came from, so all earlier ones count as ours.
 *
 * Call it after the links have closed, which leave their progress in the backlogs.
 */
export const hasUnsentLogouts = ({ settings, store }: ReplicaContext, backlogs: Backlogs): boolean => {
  if (settings.peers.size === 0) return false
  const positions = [...settings.peers.keys()].map((region) =>
    Math.max(backlogs.heldBy(region), backlogs.of(region).endsStoredThrough),
  )
  const ends = store.index.snapshotFeed(Math.max(...positions), 'ends')
  for (let next = 0; next < ends.length; next += KEYS_PER_STEP)
    if (ends.keys(next, KEYS_PER_STEP).some((key) => store.index.originOf(key) === undefined)) return true
  return false
}
