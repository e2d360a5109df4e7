/** Checks that digests repair records that differ, except those that are in flight or about to expire. */
import type { SessionKey } from '@sojourn/core/internal'
import { beforeEach, describe, expect, it } from 'vitest'
import { Digests } from '../../src/agreement/digests.js'

const NOW = 1_800_000_000_000
const HOUR = 3_600_000
const KEY = '00c0ffee'.repeat(4) as SessionKey
const PEER = { region: 'us', feed: 'f'.repeat(32), directFeeds: new Set() } as never

/** Our record, and the peer's progress on our feed. */
const ours: { high: number; sequence: number; deadline: number; isDue: boolean; held: number } = {} as never
let isHere = true
let hasPeersCommits = true
let later: (() => void)[]

const recordHere = () => {
  const { sequence, deadline } = ours
  const limit = { createdAt: NOW, deadline, retainUntil: deadline }
  const idle = { timestamp: { time: NOW, count: 0, actor: 'a' }, idleTimeoutMs: HOUR, deadline, retainUntil: deadline }
  return { state: 'held', sequence, record: { kind: 'live', idle, limit } }
}

const peerHead = { isCompleteAt: () => hasPeersCommits }

const digests = () =>
  new Digests({
    store: {
      index: {
        versionsIn: () => (isHere ? [{ key: KEY, high: ours.high, low: 0 }] : []),
        isDue: () => ours.isDue,
      },
      journaled: () => (isHere ? recordHere() : { state: 'absent' }),
    },
    clock: { now: () => NOW, monotonic: () => 0, after: (_: number, run: () => void) => void later.push(run) },
    settings: { region: 'eu', digestIntervalMs: 1_000, heartbeatMs: 1_000 },
    links: { get: () => (ours.held === undefined ? undefined : { peer: PEER, peerHead }) },
    progress: { ackedBy: () => ours.held },
  } as never)

beforeEach(() => {
  Object.assign(ours, { high: 1, sequence: 10, deadline: NOW + HOUR, isDue: false, held: 10 })
  isHere = true
  hasPeersCommits = true
  later = []
})

/** Receives the peer's version, runs `meanwhile` during the recheck delay, and returns the keys to repair. */
const compare = async (theirs: number | undefined, meanwhile = () => {}) => {
  const versions = theirs === undefined ? [] : [{ key: KEY, version: `0000000${theirs}00000000` }]
  const work = digests().compareVersions(PEER, { type: 'versions', bits: 10, ranges: [3], versions })
  meanwhile()
  while (later.length > 0) {
    later.shift()!()
    await new Promise((resolve) => setImmediate(resolve))
  }
  return (await work) ?? []
}

describe('anti-entropy', () => {
  it('a record that differs between two regions is repaired if it still differs after a delay', async () => {
    expect(await compare(2)).toEqual([KEY])
    expect(await compare(undefined)).toEqual([KEY])
    isHere = false
    expect(await compare(2)).toEqual([KEY])
  })

  it.each<[string, number | undefined, () => void, (() => void)?]>([
    ['because a write was in flight to this region', 2, () => Object.assign(ours, { high: 2, sequence: 11 })],
    [
      'because a write was in flight to the peer',
      2,
      () => Object.assign(ours, { held: 10 }),
      () => Object.assign(ours, { held: 9 }),
    ],
    ['because a write waits in the backlog to the peer', 2, () => {}, () => Object.assign(ours, { held: 9 })],
    [
      'while writes of the peer wait in its backlog',
      2,
      () => {
        hasPeersCommits = false
      },
    ],
    ['while the link is down', 2, () => Object.assign(ours, { held: undefined })],
    ['because it is written continuously', 2, () => Object.assign(ours, { high: 3, sequence: 12 })],
    [
      'because it is about to expire at the peer',
      undefined,
      () => {},
      () => Object.assign(ours, { deadline: NOW + 100 }),
    ],
    ['because it has expired locally', 2, () => {}, () => Object.assign(ours, { isDue: true })],
  ])(
    'a record is not repaired if it differs between two regions %s',
    async (_, theirs, meanwhile, before = () => {}) => {
      before()
      expect(await compare(theirs, meanwhile)).toEqual([])
    },
  )
})
