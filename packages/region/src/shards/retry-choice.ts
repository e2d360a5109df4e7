/**
 * Decides whether the router tries a call again after an attempt has failed.
 *
 * Retrying everything would apply some writes twice, and retrying nothing would fail requests whenever a process stops.
 * So the choice depends on two things: whether the attempt may have been applied, and whether applying it again is
 * safe.
 */
import { type Call, type ErrorCode, isSojournError, type SojournError } from '@sojourn/core/internal'

const OWNER_GONE_CODES: readonly ErrorCode[] = [
  'SHARD_MOVED',
  'CLIENT_CLOSED',
  'CONNECTION_LOST',
  'REPLICA_CLOSED',
  'UNAVAILABLE',
  'STORE_FENCED',
]

/** True if the error means that a process did not answer, or no longer runs a shard. */
export const isOwnerGone = (error: unknown): error is SojournError =>
  isSojournError(error) && OWNER_GONE_CODES.includes(error.code)

export type RetryChoice =
  /** Gives the error to the caller. */
  | 'fail'
  /** Sends the call again as if for the first time, because the attempt had no effect. */
  | 'resend'
  /** Sends the call again, marked as one that may have been applied. */
  | 'repeat'
  /** Repeats the call if the shard has another owner by now, and otherwise fails. */
  | 'repeat elsewhere'

/**
 * Returns what to do after an attempt has failed with this error.
 * @param isRecognizable true if the call has a write id, and the failed owner stores such ids for the next one
 */
export const chooseRetry = (
  error: SojournError,
  { repeat, changes }: Pick<Call['declaration'], 'repeat' | 'changes'>,
  isRecognizable: boolean,
): RetryChoice => {
  const isGone: boolean = isOwnerGone(error)
  if (!error.mayHaveApplied) return isGone ? 'resend' : 'fail'
  const isIdempotent = repeat === 'freely' || repeat === 'anywhere'
  if (!isIdempotent) return isGone && isRecognizable ? 'repeat' : 'fail'
  // Do not repeat a write at the same owner, even an idempotent one: it could undo later calls that were applied there.
  return isGone || !changes ? 'repeat' : 'repeat elsewhere'
}
