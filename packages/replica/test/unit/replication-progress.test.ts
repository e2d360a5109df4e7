/** Tests which feeds the version vector keeps and which it evicts. */
import type { VectorEntry } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { ReplicationProgress } from '../../src/peering/sync/replication-progress.js'

const feedOf = (n: number) => n.toString(16).padStart(32, '0')
const OWN = feedOf(0xffff)

const open = (maxFeeds: number, restored: readonly VectorEntry[] = []) =>
  new ReplicationProgress({
    settings: { region: 'a', peers: new Map(), limits: { maxVectorFeeds: maxFeeds } },
    store: { actor: OWN, committed: 1_000, recovered: { progress: { vector: restored } }, scheduleProgressEntry() {} },
    links: [],
  } as never)

/** Simulates the handshake with a region. */
const link = (progress: ReplicationProgress, region: string, feed: string, lineage: readonly string[] = []) => {
  progress.recordHello(region, feed, [])
  progress.retireFeeds(
    region,
    feed,
    lineage.map((ancestor) => ({ feed: ancestor, through: 1 })),
  )
}

describe('the version vector', () => {
  it("a full version vector evicts the write stream that was idle longest, but never a region's current one", () => {
    const progress = open(4)
    link(progress, 'b', feedOf(1))
    progress.advance(feedOf(1), 7)
    for (let n = 10; n < 30; n++) progress.advance(feedOf(n), 1)
    expect(progress.through(feedOf(1))).toBe(7)
    expect([...progress.vector.keys()]).toEqual([1, 27, 28, 29].map(feedOf))
  })

  it("the version vector drops the write streams of a region's earlier runs, and ignores later reports about them", () => {
    const progress = open(64, [{ feed: feedOf(1), through: 5 }])
    link(progress, 'b', feedOf(3), [feedOf(2), feedOf(1)])
    progress.advance(feedOf(1), 9)
    progress.advance(feedOf(2), 9)
    expect(progress.vectorEntries()).toEqual([])
    expect(progress.recordProgress({ region: 'b', holder: feedOf(2), feed: OWN, through: 3 })).toBe(false)
    // A region that has lost its disk does not know its former feed. Its new feed is sufficient.
    progress.advance(feedOf(3), 4)
    link(progress, 'b', feedOf(4))
    progress.advance(feedOf(3), 9)
    progress.advance(feedOf(4), 1)
    expect(progress.vectorEntries()).toEqual([{ feed: feedOf(4), through: 1 }])
  })

  it("the version vector keeps a region's current write stream when another region lists it as an ancestor", () => {
    const progress = open(64)
    link(progress, 'b', feedOf(1))
    progress.advance(feedOf(1), 7)
    link(progress, 'c', feedOf(2), [feedOf(1), OWN])
    expect(progress.through(feedOf(1))).toBe(7)
    expect(progress.recordProgress({ region: 'b', holder: feedOf(1), feed: OWN, through: 3 })).toBe(true)
  })
})
