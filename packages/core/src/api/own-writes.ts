/**
 * The rule by which users read their own writes in every region, whichever adapter, store, driver or endpoint they use.
 *
 * A user's next request can reach another region before their write does. Either that request names the write, in the
 * follow cookie, or the write has waited for the linked regions. Sending the cookie proves nothing, because a proxy may
 * filter it, and many clients keep only one. So:
 *
 * **A change waits for the linked regions, unless its request has brought the follow cookie.**
 *
 * The wait costs a round trip, and never fails (`replica/agreement/write-quorum.ts`). A renewal is no change. Neither is
 * a request's new session, because a region asks its peers for an id that it does not know.
 *
 * A driver or an endpoint sees keys, but no request, so each of its writes waits. That includes a new key: one that
 * is set again after a deletion has an id that no other region can ask for.
 */
import { isSojournError } from '../base/errors/errors.js'
import { addContext } from './call-context.js'
import { formatWritePosition, isAboveLocal, type Level, parseWritePosition, regionsNeeded } from './consistency.js'
import type { Session, SessionApi } from './session.js'

/**
 * Marks the options of a `save` or `replace`, in place, as those of a user's change.
 * @param isFollowed true if the request has brought the follow cookie, and its response will carry the new position
 */
export const asOwnWrite = <O extends object>(options: O, isFollowed: boolean): O =>
  isFollowed ? options : addContext(options, { awaitsLinks: true })

/**
 * Waits for the linked regions after a write of a key. A key's calls run one at a time, so a wait inside the write would
 * make parallel saves wait one after the other. The write is stored, so a failure of this call is not its failure.
 */
export const awaitOwnWrite = async (sessions: SessionApi, { id, written }: Pick<Session, 'id' | 'written'>) => {
  // A call that changes nothing waits for the session's last commit.
  const options = addContext({ base: {}, touch: false }, { readAt: written })
  await sessions.replace(id, {}, asOwnWrite(options, /* isFollowed */ false)).catch((error: unknown) => {
    if (!isSojournError(error)) throw error
  })
}

/** More commits than any feed will have. */
const UNREACHED_SEQUENCES = 2 ** 48

/**
 * Returns a position for a write that has not been committed yet. No region ever reaches it, so every other region asks
 * this one for the session.
 * @param readAt the position at which the request has read the session. It makes the result unique to this write
 */
export const positionOfComingWrite = (readAt: string): string => {
  const { feed, sequence } = parseWritePosition(readAt)
  return formatWritePosition({ feed, sequence: sequence + UNREACHED_SEQUENCES })
}

/** The consistency levels of a region. */
interface RegionLevels {
  readonly read: Level
  /** The option `consistency.write`, unless that is `linked`. */
  readonly chosenWrite: Level | undefined
  readonly members: number
}

/**
 * Returns true if a chosen level replaces the wait. An explicit `local` does, as for a cache. So does a quorum that
 * overlaps that of every read, because the next request then finds the write by itself.
 * @param callLevel the option `write` of the call
 */
export const levelReplacesWait = (callLevel: Level | undefined, { read, chosenWrite, members }: RegionLevels) => {
  const write = callLevel ?? chosenWrite
  if (write !== undefined && !isAboveLocal(write)) return true
  return regionsNeeded(write ?? 'local', members, 'write') + regionsNeeded(read, members, 'read') > members
}
