/** Tests the acknowledgements that a link merges because too many are pending. */
import type { Segment } from '@sojourn/wire'
import { describe, expect, it } from 'vitest'
import { Inbound, type InboundOptions, settleAcknowledgements } from '../../src/peering/receiving/inbound.js'
import type { AppliedItems } from '../../src/peering/receiving/intake.js'
import { ReplicationProgress } from '../../src/peering/sync/replication-progress.js'

const OWN = 'a'.repeat(32)
const SENDER = 'b'.repeat(32)
const THIRD = 'c'.repeat(32)
const KEY = 'd'.repeat(32)
const MAX_PENDING = 8
/** The last sequence with its own acknowledgement. Those of later segments merge into that one. */
const LAST = MAX_PENDING / 2 + 1

/** Returns a link that has received `LAST` segments. Until `unblock`, the first waits for a write of a third region. */
const crowded = (mode: Segment['mode'] = 'live') => {
  const settings = { peers: new Map(), limits: { maxPendingFrames: MAX_PENDING, maxVectorFeeds: 8 } }
  const store = { actor: OWN, committed: 0, recovered: { progress: { vector: [] } }, scheduleProgressEntry() {} }
  const progress = new ReplicationProgress({ settings, store, links: [] } as never)
  const urgencies: boolean[] = []
  let applied: AppliedItems
  const settleAcks = () => settleAcknowledgements([inbound], progress)
  const inbound: Inbound = new Inbound(
    { settings, store, progress, intake: { applyItems: () => applied } } as never,
    {
      link: { peer: { region: 'us', feed: SENDER }, send() {} },
      host: { settleAcks },
      from: 0,
      onAcknowledged: (isUrgent: boolean) => urgencies.push(isUrgent),
    } as unknown as InboundOptions,
  )
  /** Receives a segment with the next sequence. */
  const receive = (fields: Partial<Segment> = {}, result: Partial<AppliedItems> = {}) => {
    const range = { from: inbound.position, through: inbound.position + 1 }
    applied = { writes: [], lastCommit: 0, missingRecords: [], refusedKeys: [], ...result }
    inbound.received({ type: 'segment', epoch: 0, mode, needs: [], holds: [], items: [], ...range, ...fields })
  }
  const unblock = (through = 1) => {
    progress.advance(THIRD, through)
    settleAcks()
  }
  receive({ needs: [{ at: 1, feed: THIRD, through: 1 }] })
  while (inbound.position < LAST) receive()
  return { inbound, progress, urgencies, receive, unblock }
}

it.each(['live', 'catchup'] as const)('[BOUND-2] pending acknowledgements of %s segments stay bounded', (mode) => {
  const { inbound, progress, receive, unblock } = crowded(mode)
  while (inbound.position < 100) receive()
  expect(inbound.writtenAcks.length).toBeLessThanOrEqual(MAX_PENDING)
  unblock()
  expect(progress.scannedThrough(SENDER)).toBe(100)
})

describe('[QUO-5] a merged acknowledgement', () => {
  it('waits until all its segments are on disk', async () => {
    const { progress, receive, unblock } = crowded()
    let finishWrite!: () => void
    receive({}, { writes: [new Promise<void>((resolve) => (finishWrite = resolve))] })
    receive()
    unblock()
    expect(progress.through(SENDER)).toBeLessThanOrEqual(LAST)
    finishWrite()
    await new Promise((resolve) => setImmediate(resolve))
    expect(progress.through(SENDER)).toBe(LAST + 2)
  })

  it('waits for the writes that the sender has left out', () => {
    const { progress, receive, unblock } = crowded()
    receive({ needs: [{ at: LAST + 1, feed: THIRD, through: 2 }] })
    unblock()
    expect(progress.through(SENDER)).toBeLessThanOrEqual(LAST)
    unblock(2)
    expect(progress.through(SENDER)).toBe(LAST + 1)
  })

  it('waits for the records that its deltas need', () => {
    const { inbound, progress, receive, unblock } = crowded()
    receive({}, { missingRecords: [KEY] })
    unblock()
    expect(progress.through(SENDER)).toBeLessThanOrEqual(LAST)
    inbound.onRecordsSupplied(new Set([KEY]))
    expect(progress.through(SENDER)).toBe(LAST + 1)
  })

  it('covers the writes that the sender has relayed', () => {
    const { progress, receive, unblock } = crowded()
    receive({ holds: [{ feed: THIRD, through: 7 }] })
    expect(progress.through(THIRD)).toBe(0)
    unblock()
    expect(progress.through(THIRD)).toBe(7)
  })

  it('is sent at once if a write waits for one of its segments', () => {
    const { urgencies, receive, unblock } = crowded()
    receive({ mode: 'prompt' })
    receive()
    unblock()
    expect(urgencies.at(-1)).toBe(true)
  })

  it('covers the writes before an unfinished scan, but no part of that scan', () => {
    const { progress, receive, unblock } = crowded()
    receive({ mode: 'catchup' })
    unblock()
    expect(progress.through(SENDER)).toBe(LAST)
  })

  it('covers a scan once its last segment has arrived', () => {
    const { progress, receive, unblock } = crowded('catchup')
    receive({ mode: 'caughtup' })
    unblock()
    expect(progress.through(SENDER)).toBe(LAST + 1)
  })
})
