/**
 * Finds the values that version 0.4 may have deleted or replaced without ending their first session.
 *
 * That version gave every session of a key a random id. If it deleted a key whose first session had not reached its
 * region, it stored a session that only a listing finds. The releases that could run beside it have therefore left a
 * key with the time until which it ran. While a store has that key, a read of an older value lists, which settles the
 * value. Without this, a login that has ended would open again.
 */
import type { SessionApi } from '@sojourn/core/internal'
import { ignoreRefusal } from '../source/store-calls.js'
import type { ValueSession } from './stored-value.js'

export const UNSETTLED_UNTIL_KEY = 'sojourn:sojourn-earlier-writers'

/** The value of that key in each store, or 0. This release never writes it, so each process reads it once. */
const unsettledUntil = new WeakMap<SessionApi, number>()

/** @param readKey returns the value of {@link UNSETTLED_UNTIL_KEY} */
export const mayBeUnsettled = async (
  sessions: SessionApi,
  { createdAt }: ValueSession,
  readKey: () => Promise<{ readonly text: string | null }>,
): Promise<boolean> => {
  if (!unsettledUntil.has(sessions))
    await readKey().then(({ text }) => unsettledUntil.set(sessions, Number(text) || 0), ignoreRefusal)
  return createdAt < (unsettledUntil.get(sessions) ?? Number.POSITIVE_INFINITY)
}
