/**
 * Checks that no store switches to the new storage format (5) while `maxFormat` still limits some region to the old one
 * (4) [FORMAT-1]. Other checkers use `isInNewFormat` for rules that only the new format guarantees.
 */
import { violation } from '../world/expectations.js'
import type { Checker, History, Operation } from '../world/history.js'

export const checkFormats: Checker = function* ({ samples, formats }) {
  const prematureSample = samples.find(({ at, format }) => format === 5 && at < (formats?.oldFormatUntil ?? 0))
  if (prematureSample)
    yield violation(
      'FORMAT-1',
      `${prematureSample.region} has format 5 at ${prematureSample.at} ms, while a region holds it back`,
    )
}

/**
 * Returns true if all stores had the new format during a call. A store that loses data may return to the old format.
 */
export const isInNewFormat = ({ formats, losses }: History, { invokedAt, returnedAt }: Operation): boolean => {
  const lastConfirmedAt = formats?.newFormatSampleTimes.findLast((at) => at < invokedAt)
  const until = returnedAt ?? Number.POSITIVE_INFINITY
  return (
    lastConfirmedAt !== undefined &&
    !losses.some(({ at, key }) => key === undefined && at >= lastConfirmedAt && at <= until)
  )
}
