/** Checks that a link applies segments in order while the engine reads their records asynchronously. */
import type { Message, Segment } from '@sojourn/wire'
import { beforeEach, describe, expect, it } from 'vitest'
import { Inbound, type InboundOptions } from '../../src/peering/receiving/inbound.js'
import type { AppliedItems, ReceivedItems } from '../../src/peering/receiving/intake.js'

const ITEM_BYTES = 100
const SEGMENT_BYTES = 1_024
const MAX_PENDING = 8

const segment = (from: number): Segment => ({
  type: 'segment',
  epoch: 0,
  from,
  through: from + 1,
  mode: 'live',
  needs: [],
  holds: [],
  items: [new Uint8Array(ITEM_BYTES)],
})

/** Segments whose records are being read. */
let reading: {
  readonly through: number
  readonly done: (applied: AppliedItems) => void
  readonly fail: (error: Error) => void
}[]
let received: number[]
let failures: unknown[]

const open = (maxPendingBytes = 1_000_000) =>
  new Inbound(
    {
      settings: { limits: { maxPendingFrames: MAX_PENDING, maxPendingBytes } },
      progress: { scannedThrough: () => 0, through: () => 0 },
      intake: {
        applyItems: ({ origin }: ReceivedItems) =>
          new Promise<AppliedItems>((done, fail) => reading.push({ through: origin.sequence, done, fail })),
      },
    } as never,
    {
      link: {
        peer: { region: 'us', feed: 'f'.repeat(32), directFeeds: new Set() },
        send: (message: Message) => message.type === 'received' && received.push(message.through),
      },
      host: { settleAcks: () => {} },
      from: 0,
      onError: (error: unknown) => failures.push(error),
    } as unknown as InboundOptions,
  )

const nextTick = () => new Promise((resolve) => setImmediate(resolve))

beforeEach(() => {
  reading = []
  received = []
  failures = []
})

describe('the queue of received segments', () => {
  it('a link applies received batches of writes in order of arrival, even if their records are read asynchronously', async () => {
    const inbound = open()
    for (let from = 0; from < 5; from++) inbound.received(segment(from))
    expect(inbound.isWriting).toBe(true)
    for (let through = 1; through <= 5; through++) {
      expect(reading.map((each) => each.through)).toEqual([through])
      reading.pop()!.done({ writes: [], lastCommit: 0, missingRecords: [], refusedKeys: [] })
      await nextTick()
      expect(received.at(-1)).toBe(through)
    }
    expect([reading, inbound.isWriting, inbound.position]).toEqual([[], false, 5])
  })

  it('a link queues any burst of received writes that fits the limit of bytes, and then fails as overloaded', () => {
    const taken = 3 * MAX_PENDING
    const inbound = open(taken * (ITEM_BYTES + SEGMENT_BYTES))
    for (let from = 0; from <= taken; from++) inbound.received(segment(from))
    expect(() => inbound.received(segment(taken + 1))).toThrow('LINK_OVERLOADED')
  })

  it('a link applies no queued writes after an earlier batch fails or the link closes', async () => {
    const failing = open()
    for (const from of [0, 1]) failing.received(segment(from))
    reading.pop()!.fail(new Error('the rows cannot be read'))
    await nextTick()
    expect([reading.length, failures.length]).toEqual([0, 1])

    const closing = open()
    for (const from of [0, 1]) closing.received(segment(from))
    closing.close()
    reading.pop()!.done({ writes: [], lastCommit: 0, missingRecords: [], refusedKeys: [] })
    await nextTick()
    expect(reading).toEqual([])
  })
})
