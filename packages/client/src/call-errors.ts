/**
 * Builds the errors of failed client calls. Each error says whether a write may have been applied, which tells the
 * caller whether a retry is safe.
 */
import { type ErrorDetails, quoted, SojournError } from '@sojourn/core/internal'
import { type ClientRequest, callOf, dataBytes, type FailedAnswer, missingCapability } from '@sojourn/wire'
import type { Channel } from './channel.js'
import { SessionSnapshot } from './session-snapshot.js'
import { tooLargeError, unansweredError } from './shared-errors.js'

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
  unansweredError(callNameOf(call.request), reason, uncertaintyOf(call))

/**
 * Returns the error for a call that must not be sent on this connection.
 * @param adapted the request as it would be sent
 */
export const unsendableError = (
  call: FailedCall,
  adapted: ClientRequest,
  channel: Channel,
): SojournError | undefined => {
  const { request } = call
  const bytes = dataBytes(adapted)
  if (bytes > channel.maxDataBytes)
    return tooLargeError(`${callNameOf(request)}: the data`, bytes, channel.maxDataBytes)
  const missing = missingCapability(adapted, channel.can)
  if (missing) {
    const { region, version } = channel.welcome
    return new SojournError(
      'LINK_VERSION',
      `${request.type}: the server in ${quoted(region)} speaks version ${version} of the client protocol, which has no ${missing.lacking}. Upgrade the server to a version that has them`,
      call.wasSentElsewhere ? uncertaintyOf(call) : {},
    )
  }
  if (isRetriedWrite(request) && !channel.can('writeIds'))
    return connectionLostError(call, 'and the next owner of the shard runs a version without ids of writes')
  return undefined
}

const isRetriedWrite = (request: ClientRequest): boolean =>
  'options' in request && 'writeId' in request.options && request.options.writeId?.isRepeated === true

/**
 * Rebuilds the error from a server's answer.
 * @param mayHaveApplied true if another server may have applied the call
 */
export const errorOf = ({ code, message, details }: FailedAnswer, mayHaveApplied: boolean): SojournError => {
  const { session, who, ...otherDetails } = details
  return new SojournError(code, message, {
    ...(otherDetails as ErrorDetails),
    ...(mayHaveApplied && { mayHaveApplied }),
    ...(session && { session: new SessionSnapshot(who ? { ...session, who } : session).toSession(session.id) }),
  })
}
