/** Makes the call `save` without a middleware. */
import { type Data, type RequestCalls, type SaveOptions, type Session, withContext } from '@sojourn/core/internal'

/** Saves as a request does that has used all fields of the session that it has read. */
export const saveAsRequest = async <T extends object>(
  sessions: RequestCalls,
  { id, data: base, written: readAt }: Session<T>,
  next: T,
  options: SaveOptions = {},
): Promise<Session<T>> => {
  const uses = { readAt, assigns: [], request: 1, isStale: false, prevails: false, mayLogOut: false }
  const changes = { base: base as Data, next: next as Data, isAssigned: () => false }
  return (await sessions.save(id, changes, withContext(options, { uses }))) as Session<T>
}
