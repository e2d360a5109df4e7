/**
 * Prepares the data of a *successor*: the new session to which a login copies a stored one, its *predecessor*.
 *
 * Other requests may have changed the predecessor since this one read it, such as a second tab that fills the cart. A
 * plain copy of the request's data would lose those changes, so the predecessor is read once more.
 */
import { type Data, sameValue, withFields } from '@sojourn/core/internal'
import type { Draft } from '../drafts/draft.js'
import { fieldOf, type Snapshot, Sources } from '../drafts/snapshot.js'
import { getSession, type Sessions, writesAllFields } from '../source/store-calls.js'
import { type LoginOptions, userIn } from './logins.js'

/** The state in which a session is created. */
export interface FirstState {
  /** The data to create it with. */
  readonly data: Data
  /** The request's part of that data. Unless it is the request's own snapshot, a second save must follow. */
  readonly written: Snapshot
}

/** Returns a first state with only the request's own data, for any new session that takes nothing from another. */
export const ownSuccessor = (next: Snapshot): FirstState => ({ data: next.data, written: next })

/**
 * Combines the data of a login with the changes that other requests have made to the predecessor.
 * @param isDependent true for a step-up
 * @returns undefined for a step-up whose predecessor has ended, because it must not undo a logout
 */
export const successorOf = async (
  sessions: Sessions,
  predecessorId: string,
  [draft, next]: readonly [Draft, Snapshot],
  settings: LoginOptions & { readonly atomic?: readonly string[] | undefined },
  isDependent: boolean,
): Promise<FirstState | undefined> => {
  const { base } = draft
  const previousUser = userIn(base.data, settings)
  // Another user gets only the data that this request has seen.
  if (previousUser !== undefined && previousUser !== userIn(next.data, settings)) return ownSuccessor(next)
  const predecessor = await getSession(sessions, predecessorId)
  if (predecessor === undefined) return isDependent ? undefined : ownSuccessor(next)
  return draft.isCurrent(predecessor) || writesAllFields(sessions, settings.atomic)
    ? ownSuccessor(next)
    : withOtherChanges(base, next, predecessor.data)
}

/** Adds the fields that other requests have changed. A field that this request has changed, too, is left for later. */
const withOtherChanges = (base: Snapshot, next: Snapshot, stored: Data): FirstState => {
  /** The stored values of the fields that other requests have changed. */
  const theirs = new Map()
  /** The base values of the fields that both sides have changed. The second save merges the two changes. */
  const postponed = new Map()
  const sources = new Sources(next.sources)
  for (const key of Object.keys({ ...base.data, ...stored })) {
    const baseValue = fieldOf(base.data, key)
    if (sameValue(baseValue, fieldOf(stored, key))) continue
    theirs.set(key, fieldOf(stored, key))
    if (sameValue(baseValue, fieldOf(next.data, key))) continue
    postponed.set(key, baseValue)
    sources.inherit(baseValue, baseValue, base.sources)
  }
  const written = theirs.size === 0 ? next : { data: withFields(next.data, postponed), sources }
  return { data: withFields(next.data, theirs), written }
}
