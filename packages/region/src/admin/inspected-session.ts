/** The result of `Region.inspect`, which is built from the description of a session that the console also shows. */
import { type AnyData, dataFromJson, type Session, type SessionKey } from '@sojourn/core/internal'
import type { Inspection } from '@sojourn/wire'

/** A session without its id, which is not stored, and without the fields that only its cookie needs. */
export type InspectedSession<T extends object = AnyData> = Omit<Session<T>, 'id' | 'written' | 'livesForMs'>

/** The JSON pointer to all of a session's data. */
export const ALL_DATA = ''

export const inspectedSession = (handle: SessionKey, inspection: Inspection): InspectedSession | undefined => {
  const { state, data, createdAt, lastUsedAt, expiresAt, subject, device, auth } = inspection
  if (state !== 'live') return undefined
  return {
    handle,
    data: dataFromJson(data![ALL_DATA]),
    createdAt,
    lastUsedAt,
    expiresAt,
    ...(subject !== undefined && { subject }),
    ...(device !== undefined && { device }),
    ...(auth && { auth }),
  } as InspectedSession
}
