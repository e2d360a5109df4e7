/**
 * Lets the requests beside a login find out what has become of their id (ADR 90).
 *
 * A login replaces the id, so that nobody who knew it shares the user's session. But the user's own browser still sends
 * it for a moment: from another tab, or with the second click on "Log in". So a login takes three steps at the owner of
 * that id. It claims the id, which stops all saves under it. It logs in. And it leaves a {@link Replacement}.
 *
 * The replacement has the new id, which only this middleware sees. It serves those requests until that id is first used.
 */
import {
  type Clock,
  MAX_REPLACEMENT_CHARS,
  type Random,
  type ReplacedByOptions,
  sleep,
  UNUSED_ID,
} from '@sojourn/core/internal'
import { ignoreRefusal, type Sessions } from '../source/store-calls.js'

/** A login that has replaced an id. */
export interface Replacement {
  /** The time of the login, in milliseconds since the epoch. */
  readonly at: number
  /** Undefined if the new session does not continue the previous one, as after `regenerate` or for another user. */
  readonly id?: string | undefined
  /** The session's write position after the login. */
  readonly written?: string | undefined
  /** True if the user was logged in before. */
  readonly isStepUp?: boolean
  /** The fields that the login's request has read, or undefined for all, and those that it has written. */
  readonly reads?: readonly string[] | undefined
  readonly writes?: readonly string[] | undefined
}

/** The start of the text with which a login claims an id. The text of a replacement is JSON. */
const CLAIM = 'claimed by '

/** A request that has left its browser before a login's answer arrives within this time. */
const IN_FLIGHT_MS = 2_000

/** The pauses of a request that waits for a login, about five seconds in all. */
const PAUSES_MS = [2, 5, 10, 25, 50, 100, ...Array.from({ length: 20 }, () => 250)]

/** A failure is ignored: the login goes on, and the others find their session ended. */
const ask = async (sessions: Sessions, id: string, options?: ReplacedByOptions): Promise<string> =>
  (await sessions.replacedBy(id, options).catch(ignoreRefusal)) ?? ''

/** Stops the saves under an id. Returns false if another login has come first. Otherwise, call {@link releaseId} later. */
export const claimId = async (sessions: Sessions, id: string, random: Random): Promise<boolean> => {
  const claim = CLAIM + random.bytes(8).toHex()
  return ['', claim].includes(await ask(sessions, id, { set: claim, unlessSet: true }))
}

/** Leaves the outcome of a login for its previous id. Without a replacement, that id takes saves again. */
export const releaseId = async (sessions: Sessions, id: string, replacement?: Replacement): Promise<void> => {
  if (replacement?.id !== undefined) await ask(sessions, replacement.id, { set: UNUSED_ID })
  const text = replacement ? JSON.stringify(replacement) : ''
  const withoutFields = () => JSON.stringify({ ...replacement, reads: undefined, writes: undefined })
  await ask(sessions, id, { set: text.length > MAX_REPLACEMENT_CHARS ? withoutFields() : text })
}

const replacementIn = (text: string): Replacement | undefined => (text.startsWith('{') ? JSON.parse(text) : undefined)

/**
 * True if a request with this id has crossed the answer to a login. A later one shows that the browser has lost that answer.
 * @param arrivedAt in milliseconds since the epoch
 */
export const hasCrossedLogin = async (sessions: Sessions, id: string, arrivedAt: number): Promise<boolean> => {
  const text = await ask(sessions, id)
  const login = replacementIn(text)
  return login ? arrivedAt - login.at < IN_FLIGHT_MS : text.startsWith(CLAIM)
}

/** True if no request has read or changed the session under a login's new id. */
export const isUnused = async (sessions: Sessions, id: string): Promise<boolean> =>
  (await ask(sessions, id)) === UNUSED_ID

/**
 * Returns the login that has just replaced an id, if any, and waits for one that is still running.
 * @returns 'stalled' if that takes too long. Its process may have died, so the id then takes saves again
 */
export const replacementOf = async (
  sessions: Sessions,
  id: string,
  clock: Clock,
): Promise<Replacement | 'stalled' | undefined> => {
  for (const pauseMs of PAUSES_MS) {
    const text = await ask(sessions, id)
    if (!text.startsWith(CLAIM)) return replacementIn(text)
    await sleep(clock, pauseMs, /* keepsAlive */ true)
  }
  await releaseId(sessions, id)
  return 'stalled'
}
