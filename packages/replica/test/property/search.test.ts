/** The search for a record in regions that are linked only through others: chains, rings and any other shape. */
import assert from 'node:assert/strict'
import { setImmediate as nextTick } from 'node:timers/promises'
import { type EndedRecord, encodeRecord } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { manualClock } from '#support/manual-clock.js'
import { runs } from '#support/runs.js'
import { QuorumReads } from '../../src/agreement/quorum-reads.js'
import type { Peer } from '../../src/peering/peer.js'

const KEY = '5e'.repeat(16)
const RECORD: EndedRecord = {
  kind: 'ended',
  end: { reason: 'logout', timestamp: { time: 0, count: 0, actor: KEY }, retainUntil: 1 },
}
const TIMEOUT_MS = 2
/** A search with more questions than these is going in circles. */
const MAX_QUESTIONS = 100
const limits = { maxPendingQuorums: MAX_QUESTIONS, maxKeyBytes: 1, maxRecordBytes: 100 }

/** Region `a` searches. A link is named by its two regions. */
const NAMES = [...'abcde']
const LINKS = NAMES.flatMap((one, index) => NAMES.slice(index + 1).map((other) => one + other))

/** Regions that only answer searches, so that no replication can deliver the record. */
const networkOf = (links: readonly string[], silent: string | undefined) => {
  const clock = manualClock()
  const holders = new Set<string>()
  const asked: string[] = []
  const neighboursOf = (name: string) => links.flatMap((link) => (link.includes(name) ? link.replace(name, '') : []))
  const peerOf = (region: string) => ({ region, feed: region, directFeeds: new Set([region, ...neighboursOf(region)]) })
  const peers = Object.fromEntries(NAMES.map((name) => [name, peerOf(name) as unknown as Peer]))

  const deliver = async (from: string, to: string, request: number): Promise<void> => {
    await Promise.resolve()
    if (asked.push(to) > MAX_QUESTIONS || to === silent) return
    await regions[to]!.fetchFor(peers[from]!, KEY)
    const record = holders.has(to) ? encodeRecord(RECORD) : undefined
    await regions[from]!.handleResponse(peers[to]!, { type: 'tell', request, what: record ? 'record' : 'none', record })
  }
  const open = (region: string) => {
    const own = neighboursOf(region).map((to) => ({
      peer: peers[to]!,
      can: () => true,
      send: ({ request }: { request: number }) => deliver(region, to, request),
    }))
    return new QuorumReads({
      clock,
      settings: { region, peers: new Set(NAMES.filter((name) => name !== region)), limits, timeoutMs: TIMEOUT_MS },
      store: {
        journaled: () => (holders.has(region) ? { state: 'held', record: RECORD } : { state: 'absent' }),
        unverified: { findingOf: () => undefined },
      },
      links: Object.assign(own, {
        get: (name: string) => own.find(({ peer }) => peer.region === name),
        syncTracker: { isOutOfReach: () => false },
      }),
      intake: { mergeRecords: async () => void holders.add(region) },
      totals: { repaired: { read: 0 } },
    } as never)
  }
  const regions = Object.fromEntries(NAMES.map((name) => [name, open(name)]))

  const search = async (holder: string) => {
    holders.clear()
    holders.add(holder)
    const searching = regions.a!.askRegions(KEY, 'linked', TIMEOUT_MS).then(() => holders.has('a'))
    do {
      await nextTick()
      clock.pass(1)
    } while (Object.values(regions).some(({ pending }) => pending > 0))
    return { isFound: await searching, questions: asked.splice(0).length }
  }
  return { neighboursOf, search }
}

test('[CONV-3] a search finds a record through other regions, also beside a silent one, and ends in a ring', () => {
  const others = fc.constantFrom(...NAMES.slice(1))
  const rings = fc
    .shuffledSubarray(NAMES, { minLength: 4 })
    .map((names) => names.map((name, index) => name + names.at(index - 1)))
  return fc.assert(
    fc.property(
      fc.noBias(fc.oneof(fc.subarray(LINKS), rings)),
      fc.option(others, { nil: undefined, freq: 2 }),
      async (links, silent) => {
        const { neighboursOf, search } = networkOf(links, silent)
        const hops = new Map([['a', 0]])
        for (const [name, count] of hops)
          for (const next of neighboursOf(name)) if (next !== silent && !hops.has(next)) hops.set(next, count + 1)

        for (const holder of NAMES.slice(1)) {
          const { isFound, questions } = await search(holder)
          // All relays wait equally long for a silent region, so a second one may answer too late. A holder also relays.
          const relays = (hops.get(holder) ?? 0) - Number(neighboursOf(holder).length === 1)
          if (silent === undefined || relays <= 1) assert.equal(isFound, hops.has(holder))
          assert(questions <= MAX_QUESTIONS)
          if (neighboursOf('a').length === NAMES.length - 1) assert.equal(questions, NAMES.length - 1)
        }
      },
    ),
    { numRuns: runs(200) },
  )
})
