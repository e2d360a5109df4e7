/** Ends the session of a request, also when a concurrent step-up has given it another id. */
import {
  addContext,
  deviceHandleOf,
  isSojournError,
  type Session,
  type SessionHandles,
  type WriteOptions,
} from '@sojourn/core/internal'
import { retryIfResponseLost, type Sessions } from '../source/store-calls.js'

/** The facts about a user's session by which {@link endDevice} finds it again after a step-up. */
export type DeviceLogin = SessionHandles & Pick<Session, 'subject'>

/** The most times that a logout lists the user's sessions. It repeats that only if another step-up has overtaken it. */
const MAX_DEVICE_LOOKUPS = 4

/** Even at `local`, `endHandle` waits for the linked regions until its timeout. */
const WITHOUT_WAITING: WriteOptions = { write: 'local', timeout: 1 }

/** What a request knows of the session that it ends. */
export interface Ending {
  /** Default: a logout. */
  readonly reason?: 'logout' | 'rotated'
  /** Set if a user is logged in to it. */
  readonly login?: DeviceLogin | undefined
  /** True if the app names its users, and the session has none. That is no logout, so it waits for no other region. */
  readonly isVisitor?: boolean | undefined
  /** True if a step-up has copied it. The end then fails with SESSION_NOT_FOUND if a logout has come first. */
  readonly hasSuccessor?: boolean
}

/**
 * Ends a session, and retries if the response is lost. If its id opens nothing, a user's logout follows the session to its
 * new id. A visitor's does not: their session may have become somebody's login since.
 */
export const endById = async (sessions: Sessions, id: string, ending: Ending = {}): Promise<void> => {
  const { reason, login, isVisitor, hasSuccessor } = ending
  const options = { reason }
  if (isVisitor && !login) addContext(options, { isVisitor })
  if (hasSuccessor) addContext(options, { hasSuccessor })
  const ended = retryIfResponseLost(() => sessions.end(id, options))
  if (login === undefined || reason === 'rotated') return void (await ended)
  const wasLive = await ended.catch(async (error: unknown) => {
    // This error promises that the logout is stored, but does not say if the id has opened the session.
    if (isSojournError(error, 'QUORUM_UNMET')) await endDevice(sessions, login, WITHOUT_WAITING)
    throw error
  })
  if (!wasLive) await endDevice(sessions, login)
}

/**
 * Completes a logout whose id no longer opens the session that its request has read. A step-up has then given that
 * session a new secret, or has copied it, or the session has simply ended.
 */
const endDevice = async (sessions: Sessions, login: DeviceLogin, options?: WriteOptions): Promise<void> => {
  const endIfLive = async ({ handle }: SessionHandles) =>
    (await retryIfResponseLost(() => sessions.endHandle(handle, { ...options, reason: 'logout' }))).ended > 0
  if (await endIfLive(login)) return
  for (let lookup = 0; lookup < MAX_DEVICE_LOOKUPS; lookup++) {
    const sessionsOfUser = await Array.fromAsync(sessions.sessionsOf(login.subject!))
    const successors = sessionsOfUser.filter(({ firstHandle }) => firstHandle === deviceHandleOf(login))
    // We are done if each successor was still live when we ended it. A step-up that is copying one of them right now
    // will notice that logout, and end its copy.
    if ((await Promise.all(successors.map(endIfLive))).every(Boolean)) return
  }
}
