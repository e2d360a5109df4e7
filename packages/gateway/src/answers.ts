/** Answers the requests of clients. */
import type { Authenticated, Data, EndReceipt, ErrorCode, Session, SessionApi } from '@sojourn/core/internal'
import { isSojournError, LazySession, messageOf, SojournError, tokensOf } from '@sojourn/core/internal'
import {
  type Answer,
  type ClientRequest,
  callIn,
  callOf,
  type FailedAnswer,
  MAX_MESSAGE_BYTES,
  packData,
  type Who,
} from '@sojourn/wire'

/** What a client can take besides the data of a session: nothing, `identity`, or `timeouts` as well. */
export type Shows = false | 'identity' | 'timeouts'

export interface AnswerOptions {
  /** Returns true if the client will hear of the next change. Called after the read. Default: false. */
  readonly isWatched?: () => boolean
  /** Shows the login of sessions, for clients with the capability `identity`. Default: false. */
  readonly shows?: Shows
  /** Marks a call that may wait for other regions. */
  readonly caller?: object | undefined
}

/**
 * Makes the call of a request, and its answer. `scans.ts` answers lists.
 * @throws what the session API throws, and FRAME_INVALID for data that is none
 */
export const answerRequest = async (
  sessions: SessionApi,
  request: ClientRequest,
  options: AnswerOptions = {},
): Promise<Answer> => answerOf(request, await resultOf(sessions, request, options.caller), options)

/** Makes the call of a request. @throws as {@link answerRequest} */
export const resultOf = async (
  sessions: SessionApi,
  request: ClientRequest,
  caller: object | undefined,
): Promise<unknown> => callIn(request, caller).on(sessions)

/** Makes the answer with the result of a call. */
export const answerOf = (
  request: ClientRequest,
  result: unknown,
  { isWatched, shows = false }: AnswerOptions,
): Answer => {
  const { number } = request
  switch (callOf(request).gives) {
    case 'new session':
      return shown(number, result as Session<object>, true, false, shows)
    case 'boolean':
      return { type: 'counted', number, count: result ? 1 : 0 }
    case 'number':
      return { type: 'counted', number, count: result as number }
    case 'receipt':
      return receipt(number, result as EndReceipt)
    default:
      if (result === undefined) return { type: 'none', number }
      return shown(number, result as Session<object>, false, isWatched?.() === true, shows)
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

const whoOf = (session: Session<object>, shows: Shows): Who => {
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
  }
}

/** Builds all four messages in one shape, for speed. Each message packs only its own fields. */
const shown = (number: number, session: Session<object>, isNew: boolean, watched: boolean, shows: Shows) => {
  const { id, createdAt, expiresAt } = session
  const { data, objects } = shownOf(session.data)
  const who = shows ? whoOf(session, shows) : undefined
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
