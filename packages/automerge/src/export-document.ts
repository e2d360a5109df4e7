/** Exports a session as an Automerge document, for tools that read Automerge's format. */
import { change, type Doc, Float64, free, getHeads, init } from '@automerge/automerge'
import { type SessionApi, sessionKey } from '@sojourn/core'
import { isPlainObject, mutableCopy } from '@sojourn/core/internal'

/**
 * Automerge stores a whole number as a 64-bit integer, which it clamps and reads back as a BigInt. Large numbers are
 * therefore wrapped in `Float64`, which it recognizes only in a direct assignment, not inside an assigned object.
 */
const assignLargeNumbers = (target: object, source: object): void => {
  for (const [key, value] of Object.entries(source))
    if (typeof value === 'number' && Math.abs(value) >= Number.MAX_SAFE_INTEGER)
      Reflect.set(target, key, new Float64(value))
    else if (Array.isArray(value) || isPlainObject(value)) assignLargeNumbers(Reflect.get(target, key), value)
}

const ACTOR_DIGITS = 32

const documentOf = (data: object, actor: string): Doc<Record<string, unknown>> =>
  change(init<Record<string, unknown>>({ actor }), { time: 0 }, (document) => {
    Object.assign(document, mutableCopy(data))
    assignLargeNumbers(document, data)
  })

/**
 * Creates an Automerge document with a session's data, or undefined if the session does not exist. Sojourn keeps no
 * history, so the document has one change. It is a snapshot, and the same data gives the same bytes in every region.
 *
 * @example const bytes = save(await exportDocument(replica, id)) // save: of @automerge/automerge
 * @param sessions a replica or a client
 * @throws the errors of `sessions.get`
 */
export const exportDocument = async (
  sessions: Pick<SessionApi, 'get'>,
  id: string,
): Promise<Doc<Record<string, unknown>> | undefined> => {
  const session = await sessions.get(id)
  if (!session) return undefined
  // Automerge refuses two different first changes of one actor. So the actor is a hash of the data, as Automerge encodes it.
  const trial = documentOf(session.data, sessionKey(id))
  const [hash] = getHeads(trial)
  // Empty data makes no change.
  if (hash === undefined) return trial
  free(trial)
  return documentOf(session.data, hash.slice(0, ACTOR_DIGITS))
}
