/** Checks that no store switches to the new format while a region holds it back. */
import { violation } from '../world/expectations.js'
import type { Checker, History, Operation } from '../world/history.js'

export const formats: Checker = function* ({ samples, formats }) {
  const early = samples.find(({ at, format }) => format === 5 && at < (formats?.heldUntil ?? 0))
  if (early) yield violation('FORMAT-1', `${early.region} has format 5 at ${early.at} ms, while a region holds it back`)
}

/** True if all stores had the new format during a call. One that loses data may return to the earlier format. */
export const isInNewFormat = ({ formats, losses }: History, { invokedAt, returnedAt }: Operation): boolean => {
  const seenAt = formats?.allNewAt.findLast((at) => at < invokedAt)
  const until = returnedAt ?? Number.POSITIVE_INFINITY
  return seenAt !== undefined && !losses.some(({ at, key }) => key === undefined && at >= seenAt && at <= until)
}
