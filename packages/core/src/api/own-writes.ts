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
 * a new session, because a region asks its peers for an id that it does not know.
 */
import { addContext } from './call-context.js'
import { isAboveLocal, type Level, regionsNeeded } from './consistency.js'

/**
 * Marks the options of a `replace`, in place, as those of a user's change.
 * @param isFollowed true if the request has brought the follow cookie, and its response will carry the new position
 */
export const asOwnWrite = <O extends object>(options: O, isFollowed: boolean): O =>
  isFollowed ? options : addContext(options, { awaitsLinks: true })

/** The consistency levels of a region. */
interface RegionLevels {
  readonly read: Level
  /** Undefined unless the app has set `consistency.write`. */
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
