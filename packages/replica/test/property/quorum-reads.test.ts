/** Reads of several regions, with responses, merges, lost links and corrupt records in any order. */
import assert from 'node:assert/strict'
import { setImmediate as nextTick } from 'node:timers/promises'
import { decodeRecord, type EndedRecord, encodeRecord, type QuorumTally } from '@sojourn/core/internal'
import * as fc from 'fast-check'
import { test } from 'vitest'
import { manualClock } from '#support/manual-clock.js'
import { runs } from '#support/runs.js'
import { QuorumReads } from '../../src/agreement/quorum-reads.js'
import type { Peer } from '../../src/peering/peer.js'

const KEY = '5e'.repeat(16)

/** Of two such records, a merge keeps the one with the higher revision. */
const recordOf = (revision: number): EndedRecord => ({
  kind: 'ended',
  end: { reason: 'logout', timestamp: { time: 0, count: 0, actor: KEY }, retainUntil: revision },
})
const limits = { maxPendingQuorums: 1 }

const revisions = fc.integer({ min: 1, max: 3 })
const cases = fc.record({
  local: fc.record({ state: fc.constantFrom('sound', 'unverified', 'corrupt'), revision: revisions }),
  peers: fc.array(
    fc.record({
      state: fc.constantFrom('sound', 'sound', 'sound', 'sound', 'unverified', 'unverified', 'corrupt', 'unlinked'),
      revision: revisions,
    }),
    { minLength: 1, maxLength: 4 },
  ),
  level: fc.constantFrom<(number | 'linked' | 'one peer')[]>(2, 2, 3, 4, 'linked', 'one peer'),
  events: fc.array(
    fc.tuple(fc.nat(), fc.constantFrom('responds', 'responds', 'responds', 'responds', 'reconnects', 'is lost')),
    { minLength: 4, maxLength: 12 },
  ),
  ending: fc.constantFrom('timeout', 'close'),
})

type Case = typeof cases extends fc.Arbitrary<infer T> ? T : never

/** A region with one record, whose links only note the types of their messages. */
const regionOf = ({ local, peers }: Pick<Case, 'local' | 'peers'>, journalWrite = async () => {}) => {
  const clock = Object.assign(manualClock(), { soon: queueMicrotask })
  const stored = { ...local }
  const links = peers.map((each, index) => {
    const sent: string[] = []
    const send = ({ type }: { type: string }) => sent.push(type)
    return { ...each, peer: { region: String(index) } as Peer, sent, send, phase: 'unasked' }
  })
  const mergeRecords = async ([{ record }]: [{ record: Uint8Array }]) => {
    await journalWrite()
    stored.revision = Math.max(stored.revision, (decodeRecord(record) as EndedRecord).end.retainUntil)
    if (stored.state === 'corrupt') stored.state = 'sound'
    return 0
  }
  const unverified = new Map(local.state === 'unverified' ? [[KEY, 1]] : [])
  const reads = new QuorumReads({
    clock,
    settings: { region: 'here', peers: new Set(links.map(({ peer }) => peer.region)), limits },
    store: {
      journaled: () => (stored.state === 'corrupt' ? stored : { state: 'held', record: recordOf(stored.revision) }),
      unverified: { findingOf: (key: string) => unverified.get(key), remove: (key: string) => unverified.delete(key) },
    },
    links: {
      get: (name: number) => (links[name]!.state === 'unlinked' ? undefined : links[name]),
      syncTracker: { isOutOfReach: () => false },
    },
    intake: { mergeRecords },
    totals: { repaired: { read: 0 } },
  } as never)
  return { reads, clock, links, stored, unverified }
}

const responseOf = ({ state, revision }: Case['peers'][number]) => {
  const record = encodeRecord(recordOf(revision))
  const what = state === 'corrupt' || state === 'unverified' ? 'corrupt' : 'record'
  return { type: 'tell', request: 1, what, record: state === 'corrupt' ? undefined : record } as const
}

/** An unverified record counts toward a quorum only once all regions have responded. */
const predict = ({ local, level }: Case, links: ReturnType<typeof regionOf>['links']) => {
  const asked = links.filter(({ phase }) => phase !== 'unasked')
  const isQuorum = typeof level === 'number'
  const need = isQuorum ? level : asked.length + Number(local.state !== 'corrupt')
  const isComplete = links.every(({ phase }) => phase === 'responded')
  const readable = links.filter(({ phase, state }) => phase === 'responded' && ['sound', 'unverified'].includes(state))
  const countsHere = local.state === 'sound' || (local.state === 'unverified' && (isComplete || !isQuorum))
  const mayCountHere = countsHere || (local.state === 'unverified' && asked.length === links.length)
  const answered = readable.filter(({ state }) => isComplete || state === 'sound').map(({ peer }) => peer.region)
  if (countsHere) answered.push('here')
  const awaited = links.filter(({ phase }) => phase === 'asked').length
  const isHopeless = Number(mayCountHere) + readable.length + awaited < need
  // Any peer may have a good copy of a corrupt record.
  const isRepair = level === 'linked' && local.state === 'corrupt'
  const isDecided = answered.length >= need || awaited === 0 || (isHopeless && !isRepair)
  const revision = Math.max(local.revision, ...readable.map((link) => link.revision))
  return { answered, isDecided, isComplete, awaited, revision, readable }
}

const play = async (given: Case) => {
  const { local, level, events, ending } = given
  const { reads, clock, links, stored, unverified } = regionOf(given)
  for (const link of level === 'one peer' ? links.slice(0, 1) : links)
    if (link.state !== 'unlinked') link.phase = 'asked'
  let actual: QuorumTally | undefined
  let expected: string[] | undefined
  void reads.askRegions(KEY, level === 'one peer' ? links[0]!.peer : level, 1).then((tally) => {
    actual = tally
  })
  const check = async (isOver = false) => {
    await nextTick()
    const { answered, isDecided, isComplete, revision } = predict(given, links)
    if (isDecided || isOver) expected ??= answered
    assert.deepEqual(actual?.answered.toSorted(), expected)
    assert.equal(stored.revision, revision)
    assert.equal(unverified.has(KEY), local.state === 'unverified' && !isComplete)
    assert.equal(clock.heldCount(), expected ? 0 : 1)
  }
  await check()
  if (expected) return assert.equal(reads.pending, 0)
  await assert.rejects(Promise.race([reads.askRegions(KEY, 2, 1), nextTick()]), { code: 'OVERLOADED' })

  for (const [pick, event] of events) {
    const link = links[pick % links.length]!
    const { peer, sent } = link
    const isAwaited = link.phase === 'asked'
    if (isAwaited) assert.deepEqual(sent.splice(0), [typeof level === 'number' ? 'ask' : 'search'])
    else assert.deepEqual(sent, [])
    if (isAwaited && event !== 'reconnects') link.phase = event === 'responds' ? 'responded' : 'lost'
    const { readable, revision, awaited } = predict(given, links)
    if (event === 'responds') {
      const needsRepair = isAwaited && typeof level === 'number' && readable.includes(link) && link.revision < revision
      assert.equal((await reads.handleResponse(peer, responseOf(link))) !== undefined, needsRepair)
    } else if (event === 'is lost') reads.onLinkLost(peer.region)
    else {
      link.peer = { ...peer } as Peer
      reads.onLinkReplaced(peer, link.peer)
    }
    await check()
    assert.equal(reads.pending, Math.sign(awaited))
  }
  if (ending === 'timeout') clock.pass(1)
  else reads.close()
  await check(true)
  assert.equal(reads.pending, 0)
}

test('[QUO-1] [QUO-3] a read counts only regions whose records it has merged and can trust, and repairs the stale ones', () =>
  fc.assert(fc.property(fc.noBias(cases), play), { numRuns: runs(800) }))

test('[QUO-1] [QUO-3] a read whose merges overlap counts each region once its record is stored, and never if that fails', () => {
  // A peer's first turn is its response, and its second the end of the merge.
  const turns = fc.shuffledSubarray([0, 0, 1, 1, 2, 2], { minLength: 6 })
  return fc.assert(
    fc.property(turns, fc.integer({ min: 2, max: 4 }), fc.subarray([0, 1, 2]), async (order, need, failing) => {
      const peers = [2, 3, 4].map((revision) => ({ state: 'sound' as const, revision }))
      const endMerge = new Map<number, () => void>()
      let turn = 0
      const journalWrite = () =>
        new Promise<void>((resolve, reject) => endMerge.set(turn, failing.includes(turn) ? reject : resolve))
      const { reads, links } = regionOf({ local: { state: 'sound', revision: 1 }, peers }, journalWrite)
      const reading = reads.askRegions(KEY, need, 1)
      const answered = ['here']
      let possible = peers.length + 1
      for (turn of order) {
        assert.equal(reads.pending, 1)
        const end = endMerge.get(turn)
        if (end) end()
        else reads.handleResponse(links[turn]!.peer, responseOf(links[turn]!)).catch(() => {})
        await nextTick()
        if (!end || answered.length === need || possible < need) continue
        if (failing.includes(turn)) possible--
        else answered.push(String(turn))
      }
      assert.equal(reads.pending, 0)
      assert.deepEqual((await reading).answered.toSorted(), answered.sort())
    }),
    { numRuns: runs(200) },
  )
})
