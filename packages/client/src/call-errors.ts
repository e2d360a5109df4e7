/** Makes the errors of failed calls. */
import { quoted, SojournError } from '@sojourn/core/internal'
import { type ClientRequest, callOf, type FailedAnswer, type Welcome } from '@sojourn/wire'
import { SessionSnapshot } from './session-snapshot.js'

interface Asked {
  readonly request: ClientRequest
  /** Another server may have done it. */
  readonly wasElsewhere: boolean
}

/** The name of a request in messages. Callers know an edit as a `replace`. */
export const nameOf = ({ type }: ClientRequest): string => (type === 'edit' ? 'replace' : type)

/** True if a request changes nothing. */
export const isRead = (request: ClientRequest): boolean => !callOf(request).changes

export const indeterminate = (call: Asked) => (isRead(call.request) ? {} : { mayHaveApplied: true })

export const lostOf = (call: Asked, why: string): SojournError =>
  new SojournError(
    'CONNECTION_LOST',
    `${nameOf(call.request)}: the connection ended before the answer came, ${why}`,
    indeterminate(call),
  )

export const tooLarge = ({ request }: Asked, bytes: number, limit: number): SojournError =>
  new SojournError(
    'SESSION_TOO_LARGE',
    `${nameOf(request)}: the data has ${bytes} bytes, and the server takes at most ${limit}`,
    {
      limit,
    },
  )

const FEATURES = {
  turn: { capability: 'turns', words: 'turns for `lock`' },
  recentEnds: { capability: 'recentEnds', words: 'list of recent ends' },
  other: { capability: 'identity', words: 'subjects, handles or graces' },
} as const

/** The capability for which a request has no substitute. */
export const featureOf = ({ type }: ClientRequest) =>
  FEATURES[type === 'turn' || type === 'recentEnds' ? type : 'other']

/** An older server would do something else than the caller wants, so it is not asked. */
export const unknownTo = (call: Asked, welcome: Welcome): SojournError => {
  const { type } = call.request
  const why = `the server in ${quoted(welcome.region)} speaks version ${welcome.version} of the client protocol`
  return new SojournError(
    'LINK_VERSION',
    `${type}: ${why}, which has no ${featureOf(call.request).words}. Upgrade the server to a version that has them`,
    call.wasElsewhere ? indeterminate(call) : {},
  )
}

/**
 * Rebuilds an error that the server answered.
 * @param mayHaveApplied true if another server may have done the call
 */
export const errorOf = ({ code, message, details }: FailedAnswer, mayHaveApplied: boolean): SojournError => {
  const { session, who, ...rest } = details
  const known = Object.fromEntries(Object.entries(rest).filter(([, value]) => value !== undefined))
  return new SojournError(code, message, {
    ...known,
    ...(mayHaveApplied && { mayHaveApplied }),
    ...(session && { session: new SessionSnapshot(who ? { ...session, who } : session).session(session.id) }),
  })
}
