/**
 * Builds the errors of failed client calls. Each error says whether a write may have been applied, which tells the
 * caller whether a retry is safe.
 */
import { quoted, SojournError } from '@sojourn/core/internal'
import { type ClientRequest, callOf, type FailedAnswer, type Welcome } from '@sojourn/wire'
import { SessionSnapshot } from './session-snapshot.js'

interface FailedCall {
  readonly request: ClientRequest
  /** True if the call was sent to another server before, which may have applied it. */
  readonly wasSentElsewhere: boolean
}

/** The name of a request in error messages. Callers know `edits` as `replace`. */
export const callNameOf = ({ type }: ClientRequest): string => (type === 'edits' ? 'replace' : type)

/** True if a request changes nothing. */
export const isRead = (request: ClientRequest): boolean => !callOf(request).changes

/** Returns the error details for a call with an unknown outcome: a write may have been applied. */
export const uncertaintyOf = (call: FailedCall) => (isRead(call.request) ? {} : { mayHaveApplied: true })

export const connectionLostError = (call: FailedCall, reason: string): SojournError =>
  new SojournError(
    'CONNECTION_LOST',
    `${callNameOf(call.request)}: the connection ended before the answer came, ${reason}`,
    uncertaintyOf(call),
  )

export const tooLargeError = ({ request }: FailedCall, bytes: number, limit: number): SojournError =>
  new SojournError(
    'SESSION_TOO_LARGE',
    `${callNameOf(request)}: the data has ${bytes} bytes, and the server takes at most ${limit}. Keep large values outside the session`,
    {
      limit,
    },
  )

const REQUIRED_FEATURES = {
  turn: { capability: 'turns', words: 'locks for the option `lock`' },
  recentEnds: { capability: 'recentEnds', words: 'list of recent ends' },
  other: { capability: 'identity', words: 'subjects, handles or graces' },
} as const

/** Returns the server capability that a request may depend on, and its description for the error message. */
export const featureOf = (request: ClientRequest) =>
  request.type === 'elevate' && request.choices.rebind
    ? ({ capability: 'storedLogins', words: 'corrections of logins' } as const)
    : REQUIRED_FEATURES[request.type === 'turn' || request.type === 'recentEnds' ? request.type : 'other']

/** The error for a call that needs a newer server. It is not sent, because an older server would misinterpret it. */
export const unsupportedCallError = (call: FailedCall, welcome: Welcome): SojournError => {
  const { type } = call.request
  const reason = `the server in ${quoted(welcome.region)} speaks version ${welcome.version} of the client protocol`
  return new SojournError(
    'LINK_VERSION',
    `${type}: ${reason}, which has no ${featureOf(call.request).words}. Upgrade the server to a version that has them`,
    call.wasSentElsewhere ? uncertaintyOf(call) : {},
  )
}

/**
 * Rebuilds the error from a server's answer.
 * @param mayHaveApplied true if another server may have applied the call
 */
export const errorOf = ({ code, message, details }: FailedAnswer, mayHaveApplied: boolean): SojournError => {
  const { session, who, ...otherDetails } = details
  const definedDetails = Object.fromEntries(Object.entries(otherDetails).filter(([, value]) => value !== undefined))
  return new SojournError(code, message, {
    ...definedDetails,
    ...(mayHaveApplied && { mayHaveApplied }),
    ...(session && { session: new SessionSnapshot(who ? { ...session, who } : session).toSession(session.id) }),
  })
}
