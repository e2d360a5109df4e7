/**
 * A write position names a commit by its feed (the sequence of one store's writes) and its number there. A cookie can
 * carry it as a token, so that a read in another region can wait for that write. The public API calls this token
 * `written`.
 */
import { invalidOption } from '../base/errors/errors.js'
import { secretOption, textRule } from '../base/options/option-rules.js'
import type { FeedId } from '../crdt/record/vector.js'

const TOKEN_PATTERN = /^([0-9a-f]{32})\.([0-9a-z]{1,11})$/

export const isPositionToken = (text: string): boolean => TOKEN_PATTERN.test(text)

/** The option rule for position tokens. Errors do not show the value, because it may be an id. */
export const WRITE_POSITION_RULE = secretOption(textRule('the `written` of a session', isPositionToken))

/**
 * Stands for the write that issued an id, whose position is unknown. A read with it makes the region ask its peers about
 * the id, within limits.
 */
export const UNKNOWN_WRITE = `${'0'.repeat(32)}.1`

/** A commit, named by the feed of the store that made it and its sequence number there. */
export interface WritePosition {
  readonly feed: FeedId
  readonly sequence: number
}

/** @example formatWritePosition({ feed, sequence: 71 }) // '0f3c….1z' */
export const formatWritePosition = ({ feed, sequence }: WritePosition): string => `${feed}.${sequence.toString(36)}`

/** @throws INVALID_OPTION */
export const parseWritePosition = (token: string): WritePosition => {
  const [, feed, digits] = TOKEN_PATTERN.exec(token) ?? []
  const sequence = Number.parseInt(digits ?? '', 36)
  if (feed === undefined || !Number.isSafeInteger(sequence))
    throw invalidOption('after', `is not valid; give ${WRITE_POSITION_RULE.allowed}`)
  return { feed, sequence }
}

/** True if a session read at `written` includes the write `after`. Only tokens of the same feed can be compared. */
export const includesWrite = (written: string, after: string): boolean => {
  const [, feed, digits = ''] = TOKEN_PATTERN.exec(written) ?? []
  const [, wantedFeed, wantedDigits = ''] = TOKEN_PATTERN.exec(after) ?? []
  return feed !== undefined && feed === wantedFeed && Number.parseInt(digits, 36) >= Number.parseInt(wantedDigits, 36)
}
