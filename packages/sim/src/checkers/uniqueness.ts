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
  const hashes = new Map<string, string>()
  for (const bytes of changes) {
    const { actor, seq, hash } = decodeChange(bytes)
    const name = `${actor} ${seq}`
    const knownHash = hashes.get(name)
    if (knownHash !== undefined && knownHash !== hash)
      yield violation('UNIQ-1', `actor ${actor} numbered two changes ${seq}`)
    hashes.set(name, hash!)
  }
  const owners = new Map<string, string>()
  for (const { feed, region, incarnation } of incarnations) {
    const owner = owners.get(feed)
    if (owner !== undefined) yield violation('UNIQ-1', `${owner} and ${region} ${incarnation} call their feeds ${feed}`)
    owners.set(feed, `${region} ${incarnation}`)
  }
  const heads = new Map<string, number>()
  for (const { feed, head, region } of samples) {
    if (head < (heads.get(feed) ?? 0)) yield violation('UNIQ-1', `the feed of ${region} ran backwards, to ${head}`)
    heads.set(feed, head)
  }
  const samplesByFeed = new Map<string, { at: number; head: number }[]>()
  for (const { at, feed, head } of samples) samplesByFeed.set(feed, [...(samplesByFeed.get(feed) ?? []), { at, head }])
  for (const { at, region, vector } of samples)
    for (const [feed, reportedHead] of Object.entries(vector)) {
      const owner = samplesByFeed.get(feed)?.find((sample) => sample.at === at)
      if (owner && reportedHead > owner.head)
        yield violation('UNIQ-1', `${region} claims ${reportedHead} commits of a feed that has ${owner.head}`)
    }
}
