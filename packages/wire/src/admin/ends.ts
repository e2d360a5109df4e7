/**
 * Explains why a session has ended, and tracks which regions have stored the end. The console and the command line
 * share this file, so that their messages agree.
 */
import type { AdminLine, AdminReceipt, Inspection } from './admin.js'

const EXPLANATIONS: { readonly [cause: string]: string } = {
  logout: 'The user logged out, or the app ended the session.',
  revoked: 'An operator, the app or the identity provider revoked the session.',
  rotated: 'A login or a rotation replaced the session, and moved the data to a new one with another handle.',
  displaced: 'The subject had more sessions than session.maxPerSubject allows.',
  reused:
    'Somebody presented a superseded id after its grace period, or two parties kept rotating ids. An id may have been stolen.',
  idle: 'Nobody used the session within its idle timeout.',
  absolute: 'The session reached its maximum lifetime. Only a login extends it.',
  unknown:
    'This region has no record of the handle. Most likely, the session has expired and was purged. Otherwise, it ended long ago, has not arrived yet, or never existed.',
  corrupt: 'The record failed its checksum in this region. A peer repairs it if it has a copy.',
}

/**
 * Returns a sentence that explains why a session is not live, or undefined if it is.
 * @example explainEnd({ state: 'expired', cause: 'idle' }) // 'Nobody used the session within its idle timeout.'
 */
export const explainEnd = ({ state, cause }: Inspection): string | undefined => EXPLANATIONS[cause ?? state]

/** A receipt that is kept up to date. A region is `removed` if it has left the cluster before it had the end. */
export interface TrackedReceipt extends Pick<AdminReceipt, 'ended'> {
  readonly regions: { readonly [region: string]: AdminReceipt['regions'][string] | 'removed' }
}

/** Returns the regions of a receipt that are in a state. */
export const regionsIn = ({ regions }: TrackedReceipt, state: TrackedReceipt['regions'][string]): string[] =>
  Object.keys(regions).filter((region) => regions[region] === state)

/**
 * Updates the receipt of an end with a line from `/receipt`. Such lines also cover later commits, so they may call a
 * region `pending` again. A region that has stored the end stays `held`.
 * @example updateReceipt({ ended: 1, regions: { us: 'pending' } }, { regions: { us: 'held' } }).regions.us // 'held'
 */
export const updateReceipt = ({ ended, regions }: TrackedReceipt, line: AdminLine<'receipt'>): TrackedReceipt => {
  const updated: Record<string, TrackedReceipt['regions'][string]> = { ...line.regions }
  for (const [region, state] of Object.entries(regions))
    if (state === 'held') updated[region] = state
    else if (!Object.hasOwn(updated, region)) updated[region] = 'removed'
  return { ended, regions: updated }
}
