/**
 * Checks that sequence numbers are never reused, even after crashes and restores [UNIQ-1].
 *
 * No actor (the author of a change) may give two changes the same number; the Automerge library decodes the changes
 * seen on the network to verify this. A feed (the commits of one start of a region) must belong to a single start and
 * never shrink, and no region may report more of a feed than exists.
 */
import { decodeChange } from '@automerge/automerge'
import { violation } from '../world/expectations.js'
import type { Checker } from '../world/history.js'

export const checkUniqueness: Checker = function* ({ changes, incarnations, samples }) {
  // An actor's number must always stand for the same change.
  const hashByChangeId = new Map<string, string>()
  for (const bytes of changes) {
    const { actor, seq, hash } = decodeChange(bytes)
    const changeId = `${actor} ${seq}`
    const knownHash = hashByChangeId.get(changeId)
    if (knownHash !== undefined && knownHash !== hash)
      yield violation('UNIQ-1', `actor ${actor} numbered two changes ${seq}`)
    hashByChangeId.set(changeId, hash!)
  }
  // Each feed belongs to one start of one region.
  const ownerByFeed = new Map<string, string>()
  for (const { feed, region, incarnation } of incarnations) {
    const owner = ownerByFeed.get(feed)
    if (owner !== undefined) yield violation('UNIQ-1', `${owner} and ${region} ${incarnation} call their feeds ${feed}`)
    ownerByFeed.set(feed, `${region} ${incarnation}`)
  }
  // A feed's head, the number of its commits, never decreases.
  const headByFeed = new Map<string, number>()
  for (const { feed, head, region } of samples) {
    if (head < (headByFeed.get(feed) ?? 0)) yield violation('UNIQ-1', `the feed of ${region} ran backwards, to ${head}`)
    headByFeed.set(feed, head)
  }
  // No region has more commits of a feed than the feed's owner had at the same time.
  const samplesByFeed = new Map<string, { at: number; head: number }[]>()
  for (const { at, feed, head } of samples) samplesByFeed.getOrInsert(feed, []).push({ at, head })
  for (const { at, region, vector } of samples)
    for (const [feed, reportedHead] of Object.entries(vector)) {
      const ownerSample = samplesByFeed.get(feed)?.find((sample) => sample.at === at)
      if (ownerSample && reportedHead > ownerSample.head)
        yield violation('UNIQ-1', `${region} claims ${reportedHead} commits of a feed that has ${ownerSample.head}`)
    }
}
