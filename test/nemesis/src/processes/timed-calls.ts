/** Makes the calls that Porcupine judges, and times them in the process that makes them. */
import { Call, isSojournError, type Session, sessionKey } from '@sojourn/core/internal'
import type { Region } from '@sojourn/region'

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

type Notes = { -readonly [name in 'saw' | 'isRepeated']?: Outcome[name] }
type Make = (region: Region, id: string, v: number, notes: Notes) => Promise<Session<Contended> | boolean | undefined>

/** Microseconds on the monotonic clock of the machine, which all processes share. */
export const microseconds = (): number => Number(process.hrtime.bigint() / 1_000n)

const CALLS = {
  create: (region, id, v) => region.create({ n: 0, v }, { id }),
  get: (region, id) => region.get(id),
  touch: (region, id) => region.touch(id),
  isLive: (region, id) => region.isLive(sessionKey(id)),
  increment: (region, id) => region.increment(id, '/n'),
  patch: (region, id, v) => region.update(id, { v }),
  update: (region, id, v, notes) =>
    region.update<Contended>(id, (draft) => {
      notes.saw = { n: draft.n, v: draft.v }
      draft.v = v
    }),
  async replace(region, id, v) {
    const base = (await region.get<Contended>(id))?.data
    return base && region.replace(id, { ...base, v }, { base })
  },
  end: (region, id) => region.end(id),
} satisfies { readonly [kind: string]: Make }

export type Kind = keyof typeof CALLS

/** The ids of the sessions of unanswered calls. */
const unanswered = new Map<Notes, string>()

// No answer says that its write was repeated. If this misses a repetition, the check fails: it cannot pass by mistake.
const withOptions = Call.prototype.with
Call.prototype.with = function (options) {
  const call = withOptions.call(this, options)
  if (call.context.writeId?.isRepeated)
    for (const [notes, id] of unanswered) if (sessionKey(id) === call.key) notes.isRepeated = true
  return call
}

/** @throws the error of the call, unless that is an answer about the session */
export const timedCall = async (region: Region, kind: Kind, id: string, v: number): Promise<Outcome> => {
  const notes: Notes = {}
  unanswered.set(notes, id)
  const calledAt = microseconds()
  let result: Awaited<ReturnType<Make>>
  try {
    result = await CALLS[kind](region, id, v, notes)
  } catch (error) {
    const refusal = kind === 'create' ? 'SESSION_EXISTS' : 'SESSION_NOT_FOUND'
    if (!isSojournError(error, refusal) || error.mayHaveApplied) throw error
  } finally {
    unanswered.delete(notes)
  }
  const returnedAt = microseconds()
  return {
    calledAt,
    returnedAt,
    ok: Boolean(result),
    ...(typeof result === 'object' && { shown: result.data }),
    ...notes,
  }
}
