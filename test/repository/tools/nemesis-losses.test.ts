/** What the history checkers require of a write whose region later lost its directory. */
import { CHECKERS, type History, type Loss, type ObservedSession, type Operation } from '@sojourn/sim'
import { describe, expect, it } from 'vitest'

const SESSION: ObservedSession = { name: 's1', id: 'an id', ownId: false, base: undefined }
const SEEN = { data: { f0: 'v1', cart: { i1: 1 } }, createdAt: 0, expiresAt: 1_000_000 }

const operation = (more: Partial<Operation>): Operation => ({
  n: 1,
  kind: 'create',
  client: 'c1',
  region: 'eu',
  incarnation: 1,
  session: SESSION,
  level: 'local',
  need: 1,
  members: 3,
  value: 'v1',
  timeoutMs: 1_000,
  invokedAt: 100,
  returnedAt: 110,
  wallLow: 100,
  wallHigh: 110,
  hadWrongClock: false,
  outcome: 'ok',
  code: undefined,
  found: undefined,
  seen: SEEN,
  wasAlive: undefined,
  successor: undefined,
  madeId: undefined,
  usedId: undefined,
  ...more,
})

const EMPTIED: Loss = { region: 'eu', at: 500, from: Number.NEGATIVE_INFINITY, cause: 'empty' }

/** A history at whose end no region shows the session. */
const history = (operations: readonly Operation[], loss: Loss): History => ({
  operations,
  sessions: [SESSION],
  losses: [loss],
  faultWindows: [],
  incarnations: [],
  samples: [],
  changes: [],
  unexpectedErrors: [],
  settledStates: ['eu', 'us', 'ap'].map((region) => ({
    region,
    sessions: new Map(),
    unknownKeys: [],
    status: { sessions: 0, expired: 0, tombstones: 0, pending: 0, cacheEntries: 0 },
    diskRows: undefined,
    wall: 2_000,
  })),
  disagreement: undefined,
  statesAfterExpiry: undefined,
  bounds: {
    maxPendingCommits: 1,
    maxRecentBytes: 1,
    maxCacheEntries: 1,
    maxCacheBytes: 1,
    maxBufferedBytes: 1,
    maxUncheckpointedBytes: 1,
  },
  maxHealthyDelayMs: 1,
  maxClockErrorMs: 1,
  purgeGraceMs: 10_000,
  maxLifetimeMs: 2_000_000,
  clocksStepped: false,
})

const broken = (operations: readonly Operation[], loss: Loss): string[] => [
  ...new Set(CHECKERS.flatMap((check) => [...check(history(operations, loss))]).map(({ rule }) => rule)),
]

const read = (invokedAt: number) =>
  operation({
    kind: 'get',
    value: undefined,
    invokedAt,
    returnedAt: invokedAt + 1,
    wallLow: invokedAt,
    wallHigh: invokedAt + 1,
    outcome: 'absent',
    seen: undefined,
  })

describe('a region that lost its directory', () => {
  it('the checker lets a region that lost its directory lose writes that no other region had acknowledged', () => {
    expect(broken([operation({})], EMPTIED)).toEqual([])
    expect(broken([operation({})], { ...EMPTIED, replicatedBefore: 50 })).toEqual([])
  })

  it('the checker requires a region that lost its directory to recover the writes that every region had', () => {
    expect(broken([operation({})], { ...EMPTIED, replicatedBefore: 200 })).toEqual(['KEEP-1'])
  })

  it('the checker reports a lost write that a majority acknowledged, even if a region lost its directory', () => {
    expect(broken([operation({ level: 'majority', need: 2 })], EMPTIED)).toEqual(['KEEP-1'])
  })

  it('the checker lets a region that lost its directory miss sessions until it has caught up', () => {
    const loss = { ...EMPTIED, replicatedBefore: 200, recoveredAt: 900 }
    expect(broken([operation({}), read(600)], loss)).toEqual(['KEEP-1'])
    expect(broken([operation({}), read(950)], loss)).toEqual(['KEEP-1', 'EXP-1'])
  })
})

describe('wrong clocks', () => {
  it('the checker skips its lifetime checks for sessions whose deadline was set by a clock that was hours off', () => {
    const never = { ...EMPTIED, at: -1 }
    expect(broken([operation({})], never)).toEqual(['KEEP-1'])
    expect(broken([operation({ hadWrongClock: true })], never)).toEqual([])
  })
})
