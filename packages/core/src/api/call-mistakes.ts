/**
 * Fails the calls of a region, replica or client that would succeed without doing what the app meant. Some mistakes
 * show in a call's arguments, and others only in its result.
 */
import { SojournError } from '../base/errors/errors.js'
import { hasHandleForm, isGenerated, sessionKey } from '../crdt/record/session-id.js'
import type { CallOptions } from './call.js'
import { CALLS, type CallDeclaration } from './calls.js'
import {
  type LenientParameter,
  type MethodSignature,
  type MethodSignatures,
  synchronous,
  withArgumentChecks,
} from './ignored-arguments.js'
import type { EndReceipt, SessionApi } from './session.js'
import { isUser, missingSubjectError, recordsUser, trackSubjectUse } from './subject-use.js'

const signatureOf = ({ parameters, options, returns }: CallDeclaration): MethodSignature => {
  const all = options.rules.size > 0 ? [...parameters, 'options'] : parameters
  return returns === 'list' ? synchronous(all) : { parameters: all }
}

/** `{ subject: session.user }` must not let a visitor end anybody's session. */
const OWNER_OPTIONS: LenientParameter = {
  name: 'options',
  allowed: 'the `subject` of a user who is logged in',
  takes: (options) => !('subject' in Object(options)) || Object(options).subject !== undefined,
}

/**
 * Adds the checks to the object that an app gets.
 * @param others the signatures of its methods beyond those of a client
 */
export const withCallChecks = <T extends SessionApi>(sessions: T, others: MethodSignatures = {}): T => {
  const signatures: Record<string, MethodSignature> = {
    lifetimes: synchronous(),
    status: synchronous(),
    close: { review: refuseCallback },
    ...others,
  }
  const details: MethodSignatures = {
    count: { advice: 'It counts all sessions. For those of one user, call sessionsOf(subject)' },
    sessions: { advice: 'It lists all sessions. For those of one user, call sessionsOf(subject)' },
    endHandle: { parameters: ['handle', OWNER_OPTIONS] },
    ...reviewsOf(sessions),
  }
  for (const call of Object.values(CALLS)) signatures[call.name] = { ...signatureOf(call), ...details[call.name] }
  return withArgumentChecks(sessions, signatures)
}

/** `close` closes with any argument, because it is often a listener of a signal. It then fails if that was a callback. */
const refuseCallback = (closing: Promise<void>, [argument]: readonly unknown[]): Promise<void> =>
  typeof argument !== 'function'
    ? closing
    : closing.then(() => {
        throw new SojournError('INVALID_OPTION', 'close() has closed, but calls no callback. Await its promise')
      })

/**
 * Finds a logout of a user that no session can name (subject-use.ts).
 *
 * Also finds a handle in place of an id, and an id in place of a subject. The form of a text proves nothing, because an app
 * chooses its own ids, and users choose their names. So the call runs, and fails only if that session is then live.
 *
 * `get` and `touch` have no such check: their id comes from a visitor, and "no session" is the right answer to a handle.
 */
const reviewsOf = (sessions: SessionApi): MethodSignatures => {
  const refuseIfLive = async (handle: string, option: string, message: string): Promise<void> => {
    if (await sessions.isLive(handle).catch(() => false)) throw new SojournError('INVALID_OPTION', message, { option })
  }
  const refuseId = (name: string, id: string) =>
    refuseIfLive(sessionKey(id), 'subject', `${name}(subject) got the id of a session. Give the id of its user`)
  const looksLikeId = (subject: unknown): subject is string => typeof subject === 'string' && isGenerated(subject)

  const reviewEnd = async (ending: Promise<boolean>, id: string) => {
    if (await ending) return true
    await refuseIfLive(
      id,
      'id',
      'end(id) got the handle of a session, and has ended nothing. With a handle, call endHandle',
    )
    return false
  }
  const use = trackSubjectUse(sessions)
  const reviewEndSubject = async (ending: Promise<EndReceipt>, [subject]: readonly unknown[]) => {
    const receipt = await ending
    if (looksLikeId(subject)) await refuseId('endSubject', subject)
    if (!isUser(subject)) return receipt
    use.isUsed ||= receipt.ended > 0
    if (use.isUsed || !use.isMissing) return receipt
    throw missingSubjectError()
  }
  const login: MethodSignature = {
    review: (result, [, options]) => {
      use.isUsed ||= recordsUser(options as CallOptions | undefined)
      return result
    },
  }
  async function* reviewList(list: AsyncIterable<unknown>, subject: string) {
    yield* list
    await refuseId('sessionsOf', subject)
  }
  return {
    end: { review: (result, [id]) => (typeof id === 'string' && hasHandleForm(id) ? reviewEnd(result, id) : result) },
    endSubject: { review: reviewEndSubject },
    create: login,
    elevate: login,
    sessionsOf: { review: (result, [subject]) => (looksLikeId(subject) ? reviewList(result, subject) : result) },
  }
}
