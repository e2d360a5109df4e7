/** Turns the results and errors of calls into answers. */
import type { Authenticated, Data, EndReceipt, ErrorCode, RecentEnds, Session } from '@sojourn/core/internal'
import { isSojournError, LazySession, messageOf, SojournError, tokensOf } from '@sojourn/core/internal'
import {
  type Answer,
  type ClientRequest,
  callOf,
  type FailedAnswer,
  MAX_MESSAGE_BYTES,
  packData,
  type Who,
} from '@sojourn/wire'

/** What a client can take besides the data of a session: nothing, `identity`, or `timeouts` as well. */
export type Shows = false | 'identity' | 'timeouts'

export interface AnswerOptions {
  /** Shows the login of sessions, for clients with the capability `identity`. */
  readonly shows: Shows
  /** True if the client may keep a copy. */
  readonly watched: boolean
  /** The mark of that copy, if the client checks it. */
  readonly versionStamp?: number | undefined
}

/** Makes the answer with the result of a call. */
export const answerOf = (request: ClientRequest, result: unknown, options: AnswerOptions): Answer => {
  const { number } = request
  switch (callOf(request).gives) {
    case 'new session':
      return shown(number, result as Session<object>, true, options)
    case 'boolean':
      return { type: 'counted', number, count: result ? 1 : 0 }
    case 'number':
      return { type: 'counted', number, count: result as number }
    case 'receipt':
      return receipt(number, result as EndReceipt)
    case 'ends':
      return { type: 'ends', number, handles: undefined, ...(result as RecentEnds) }
    default:
      if (result === undefined) return { type: 'none', number }
      return shown(number, result as Session<object>, false, options)
  }
}

interface EncodedData {
  readonly data: Uint8Array
  readonly objects: readonly string[]
}

/** The packed form of data that is still in memory, so that a session is packed once for many reads. */
const packed = new WeakMap<object, EncodedData>()

/** Packs data. Plain frozen data cannot change, so its packed form is kept. */
const shownOf = (data: object): EncodedData => {
  const known = packed.get(data)
  if (known !== undefined) return known
  const { bytes, isPlain } = packData(data)
  const shown = { data: bytes, objects: tokensOf(data as Data) }
  if (isPlain && Object.isFrozen(data)) packed.set(data, shown)
  return shown
}

const answeredOf = ({ data, createdAt, expiresAt }: Session<object>) => ({ createdAt, expiresAt, ...shownOf(data) })

/** Fills in the fields that a message needs. */
export const shownAuth = ({ time, acr, amr = [] }: Authenticated) => ({ time, acr, amr })

const NO_TIMES: Partial<Pick<LazySession<object>, 'idleTimeoutMs' | 'livesForMs'>> = {}

const whoOf = (session: Session<object>, shows: Shows, mark?: number): Who => {
  const { lastUsedAt, subject, device, auth, written } = session
  const lazy = session instanceof LazySession ? session : undefined
  const { idleTimeoutMs, livesForMs } = (shows === 'timeouts' && lazy) || NO_TIMES
  return {
    lastUsedAt,
    subject,
    device,
    auth: auth && shownAuth(auth),
    written,
    opensUntil: lazy?.opensUntil,
    idleTimeoutMs,
    now: livesForMs === undefined ? undefined : session.expiresAt - livesForMs,
    mark,
  }
}

/** Builds all four messages in one shape, for speed. Each message packs only its own fields. */
const shown = (
  number: number,
  session: Session<object>,
  isNew: boolean,
  { shows, watched, versionStamp: mark }: AnswerOptions,
) => {
  const { id, createdAt, expiresAt } = session
  const { data, objects } = shownOf(session.data)
  const who = shows ? whoOf(session, shows, mark) : undefined
  const type = isNew ? (who ? 'madeWho' : 'made') : who ? 'foundWho' : 'found'
  return { type, number, id, watched, createdAt, expiresAt, data, objects, who } as Answer
}

const receipt = (number: number, { ended, regions }: EndReceipt): Answer => ({
  type: 'receipt',
  number,
  ended,
  regions: Object.entries(regions).map(([region, state]) => ({ region, isHeld: state === 'held' })),
})

/** A UTF-16 code unit takes at most three bytes. */
const MAX_MESSAGE_CHARS = MAX_MESSAGE_BYTES / 4

/** The error for a client. The text of an unexpected one (a bug) does not leave the server. */
export const shownError = (error: unknown): SojournError =>
  isSojournError(error) ? error : new SojournError('STORE_FAILED', 'the server failed. Its log has the error')

/**
 * Answers with an error.
 * @param shows see {@link AnswerOptions}
 */
export const failure = (number: number, cause: unknown, shows: Shows = false): FailedAnswer => {
  const error = shownError(cause)
  const { code, option, path, need, got, regions, mayHaveApplied, limit, state, session } = error
  const details = { option, path, need, got, regions, mayHaveApplied, limit, state }
  return {
    type: 'failed',
    number,
    code,
    // A client refuses a longer text, and would repeat the request.
    message: messageOf(error).slice(0, MAX_MESSAGE_CHARS),
    details: session === undefined ? details : { ...details, ...sessionOf(session as Session<object>, shows) },
  }
}

const sessionOf = (session: Session<object>, shows: Shows) => ({
  session: { id: session.id, ...answeredOf(session) },
  ...(shows && { who: whoOf(session, shows) }),
})

export const refusal = (
  number: number,
  code: ErrorCode,
  message: string,
  details: FailedAnswer['details'] = {},
): FailedAnswer => ({ type: 'failed', number, code, message, details })
