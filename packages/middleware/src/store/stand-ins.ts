/**
 * Gives a browser a *stand-in* session while its own has not arrived from a region that is out of reach (ADR 9).
 *
 * express-session would start a new session, and its cookie would log the user out in every region. Failing the request,
 * or saving nothing, would keep the user from logging in for as long as that region is down. So the cookie stays, and a
 * further one carries a salt. The stand-in's id is the hash of both, so the unsigned salt opens nothing by itself.
 */
import { sha256Of } from '@sojourn/core/internal'
import type { SessionData, Store } from 'express-session'
import type { StoreRequest } from './requests.js'

export interface StandIn {
  readonly id: string
  /** The id in the browser's cookie. */
  readonly missingId: string
  readonly salt: string
}

/** The part of the store that opens a stand-in. */
export interface StandInStore extends Pick<Store, 'createSession'> {
  get(sid: string): Promise<SessionData | null>
}

const standInOf = (missingId: string, salt: string): StandIn => ({
  id: sha256Of(`${salt} ${missingId}`),
  missingId,
  salt,
})

/**
 * Replaces the session that express-session has just generated with the browser's stand-in, or with a new one.
 * @param salt empty if the browser has none
 */
export const openStandIn = async (store: StandInStore, request: StoreRequest, missingId: string, salt: string) => {
  const found = salt === '' ? null : await store.get(standInOf(missingId, salt).id)
  const standIn = standInOf(missingId, found ? salt : sha256Of(request.sessionID))
  const data = found ?? { cookie: JSON.parse(JSON.stringify(request.session!.cookie)) }
  Object.assign(request, { sessionID: standIn.id })
  store.createSession(request as never, data)
  return standIn
}
