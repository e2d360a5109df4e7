/** Makes the calls that Porcupine judges, and times them in the process that makes them. */
import { isSojournError, type Session, type SessionApi, sessionKey } from '@sojourn/core/internal'
import { retriesOf } from './retries.js'

/** A counter, and a value that every write sets to a new number. */
export interface Contended {
  n: number
  v: number
}

export interface Outcome {
  readonly calledAt: number
  readonly returnedAt: number
  /** False if the call found no live session, if `create` found one, or if `end` answered false. */
  readonly ok: boolean
  /** The data in the answer. */
  readonly shown?: Contended
  /** The data that the last run of an update's function was given. */
  readonly saw?: Contended
  /** True if the region may have repeated the write at another owner (PROC-6). */
  readonly isRepeated?: boolean
}

type Details = { -readonly [name in 'saw' | 'isRepeated']?: Outcome[name] }
type Make = (
  sessions: SessionApi,
  id: string,
  v: number,
  details: Details,
) => Promise<Session<Contended> | boolean | undefined>

/** Microseconds on the monotonic clock of the machine, which all processes share. */
export const microseconds = (): number => Number(process.hrtime.bigint() / 1_000n)

const CALLS = {
  create: (sessions, id, v) => sessions.create({ n: 0, v }, { id }),
  get: (sessions, id) => sessions.get(id),
  touch: (sessions, id) => sessions.touch(id),
  isLive: (sessions, id) => sessions.isLive(sessionKey(id)),
  increment: (sessions, id) => sessions.increment(id, '/n'),
  patch: (sessions, id, v) => sessions.update(id, { v }),
  update: (sessions, id, v, details) =>
    sessions.update<Contended>(id, (draft) => {
      details.saw = { n: draft.n, v: draft.v }
      draft.v = v
    }),
  async replace(sessions, id, v) {
    const base = (await sessions.get<Contended>(id))?.data
    return base && sessions.replace(id, { ...base, v }, { base })
  },
  end: (sessions, id) => sessions.end(id),
} satisfies { readonly [kind: string]: Make }

export type Kind = keyof typeof CALLS

/** @throws the error of the call, unless that is an answer about the session */
export const timedCall = async (sessions: SessionApi, kind: Kind, id: string, v: number): Promise<Outcome> => {
  const details: Details = {}
  const retriesBefore = retriesOf(sessions, id)
  const calledAt = microseconds()
  let result: Awaited<ReturnType<Make>>
  try {
    result = await CALLS[kind](sessions, id, v, details)
  } catch (error) {
    const refusal = kind === 'create' ? 'SESSION_EXISTS' : 'SESSION_NOT_FOUND'
    if (!isSojournError(error, refusal) || error.mayHaveApplied) throw error
  }
  const returnedAt = microseconds()
  if (retriesOf(sessions, id) > retriesBefore) details.isRepeated = true
  return {
    calledAt,
    returnedAt,
    ok: Boolean(result),
    ...(typeof result === 'object' && { shown: result.data }),
    ...details,
  }
}
