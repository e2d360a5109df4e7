/**
 * Decides if the id in a browser's cookie is *dead*, so that a visitor's new session may take that cookie.
 *
 * An id that opens nothing is not always dead. A login may have replaced it a moment ago, and the browser may have the
 * new cookie by now. Or its session may live in a region that cannot be reached. In doubt, the answer is no.
 */
import { isVisible, LOGIN_OVERLAP_MS, type ResolvedId } from '@sojourn/core/internal'
import type { Runtime } from '../runtime.js'
import type { UnknownIds } from './unknown-ids.js'

export const isDeadId = async (
  { store, subjects, clock }: Runtime,
  unknownIds: UnknownIds,
  id: ResolvedId,
): Promise<boolean> => {
  const reading = await store.read(id.key)
  if (reading.state !== 'held') return reading.state === 'absent' && unknownIds.isUnknownToAll(id)
  const { record } = reading
  const now = clock.now()
  const isLongAgo = (time: number) => clock.isTrusted && now - time >= LOGIN_OVERLAP_MS
  // A login that calls `regenerate` leaves the same tombstone as a logout.
  if (record.kind === 'ended')
    return record.end.reason === 'revoked' || subjects.wasJustCutOff(id.key) || isLongAgo(record.end.timestamp.time)
  if (subjects.cutoffFor(id.key, record)) return true
  // A live session has another id now, which this browser probably has.
  return !isVisible(record, now) && clock.isTrusted && unknownIds.isUnknownToAll(id)
}
