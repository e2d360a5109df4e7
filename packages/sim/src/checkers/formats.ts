/**
 * Checks that no store switches to the new storage format (5) while `maxFormat` still limits some region to the old one
 * (4), except a new store that reaches no peer [FORMAT-1]. Other checkers use `isInNewFormat` for rules that only the
 * new format guarantees.
 */
import { violation } from '../world/expectations.js'
import type { Checker, History, Operation, StateSample } from '../world/history.js'

export const checkFormats: Checker = function* (history) {
  const { samples, formats } = history
  // Only the first switch counts, because peers may follow it.
  const prematureSample = samples.find(({ at, format }) => format === 5 && at < (formats?.oldFormatUntil ?? 0))
  if (prematureSample && !hasBegunAlone(history, prematureSample))
    yield violation(
      'FORMAT-1',
      `${prematureSample.region} has format 5 at ${prematureSample.at} ms, while a region holds it back`,
    )
}

/** Returns true if the store opened without commits, and a fault has kept its peers away for `links.timeout`. */
const hasBegunAlone = ({ incarnations, samples, faultWindows, formats }: History, sample: StateSample): boolean => {
  const isOfStore = ({ feed, incarnation }: Pick<StateSample, 'feed' | 'incarnation'>) =>
    feed === sample.feed && incarnation === sample.incarnation
  const opening = incarnations.find(isOfStore)
  const hasMetPeer = ({ vector }: StateSample) => Object.keys(vector).some((feed) => feed !== sample.feed)
  return (
    opening?.head === 0 &&
    sample.at >= opening.at + formats!.linkTimeoutMs &&
    faultWindows.some(({ from, until }) => from < sample.at && until > opening.at) &&
    !samples.some((earlier) => earlier.at < sample.at && isOfStore(earlier) && hasMetPeer(earlier))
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
