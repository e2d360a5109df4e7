/** Reports changes that were dropped although their request got a response, by a warning and by `onDropped`. */
import { warnOnce } from '@sojourn/core/internal'

const DROP_MESSAGES = {
  ended:
    'a request changed a session that had expired, or that a logout or a login had ended since it was read. That keeps a logout final, so single cases need no remedy',
  away: "a request wrote as a visitor, because the browser's session was away: it had not arrived from another region, or the store did not answer (guestsWhenAway). Check the links and the store with `sojourn status`",
  displaced:
    "a request without the browser's session, such as a post from another site or one that has crossed a login, wrote as a visitor. The browser has kept its own session. To replace it, call regenerate()",
  late: 'a request needed a new cookie after its headers had left: it logged in, or kept data for a visitor. Change the session before the response begins',
} as const

/** The reason why the changes of a request were dropped although it got a response. */
export type DropReason = keyof typeof DROP_MESSAGES

export const reportDrop = (reason: DropReason, onDropped: ((reason: DropReason) => void) | undefined): void => {
  warnOnce(
    `SOJOURN_DROPPED_${reason.toUpperCase()}`,
    `changes were dropped: ${DROP_MESSAGES[reason]}. onDropped reports each case`,
  )
  onDropped?.(reason)
}
