/** Tests a store that opens after a crash without its state row, a journal entry, or the row that a commit builds on. */
import { nextTimestamp, type RowWrite, type WriteId } from '@sojourn/core/internal'
import { describe, expect, it } from 'vitest'
import { PEER_FEED } from '#support/stores/store-peer.js'
import { keyOf, StoreWorld } from '#support/stores/store-world.js'
import { STATE_KEY } from '../../src/records/row.js'

const KEY = keyOf(0)
const RETRY: WriteId = { caller: 'ab'.repeat(8), number: 1, settled: 1, isRepeated: true }
/** Long enough for commits and the replication progress to reach the journal. */
const JOURNALED_MS = 2_000

/** Returns a store whose journal has one session from a peer. */
const opened = async () => {
  const world = new StoreWorld({ seed: 1, fsync: 'always', limits: {}, appendMs: 0, isRemote: false })
  await world.open()
  await world.peerChanges(KEY, 'first', 'record')
  await world.time.advance(JOURNALED_MS)
  return world
}

const crash = async (world: StoreWorld, damage?: () => void) => {
  await world.time.advance(JOURNALED_MS)
  await world.stop('kill')
  damage?.()
  await world.open()
}

/** Makes a checkpoint, and empties the journal. The simulated disk may keep a few entries at each drop. */
const checkpoint = async (world: StoreWorld) => {
  const journal = world.journal!
  await world.settled(world.store.parts.checkpoint.runNow())
  while (journal.bytes > 0) await world.settled(journal.drop(journal.head))
}

const writeRow = (world: StoreWorld, write: RowWrite) =>
  world.settled(world.store.parts.storage.rows.write([write], true))

describe('[STORE-4] [PROC-24] the claims of a recovered store', () => {
  const expectNoClaims = ({ store }: StoreWorld) => {
    expect(store.recovered).toMatchObject({ isStateLost: true, heldThrough: 0, progress: { vector: [] } })
    expect(store.lineage.filter(({ through }) => through > 0)).toEqual([])
    expect(() => store.writeIds.has(RETRY)).toThrow('CONNECTION_LOST')
  }

  it("an intact store claims its commits and the peer's, and accepts the retry of a write that it lacks", async () => {
    const world = await opened()
    const { actor } = world.store
    await crash(world)
    expect(world.store.lineage).toEqual([{ feed: actor, through: 1 }])
    expect(world.store.recovered.progress.vector).toEqual([{ feed: PEER_FEED, through: 1 }])
    expect(world.store.writeIds.has(RETRY)).toBe(false)
  })

  it('a store with a corrupt state row claims no commits, even if its journal is complete', async () => {
    const world = await opened()
    await writeRow(world, { type: 'put', key: STATE_KEY, value: new Uint8Array(32) })
    await crash(world)
    expectNoClaims(world)
  })

  it.each([
    ['is empty', false],
    ['has later commits', true],
  ])('a store without the state row of its checkpoint claims no commits if its journal %s', async (_, hasCommits) => {
    const world = await opened()
    await checkpoint(world)
    if (hasCommits) await world.peerChanges(KEY, 'second', 'changes')
    await writeRow(world, { type: 'del', key: STATE_KEY })
    await crash(world)
    expectNoClaims(world)
  })

  it('a store that has lost a journal entry refuses a retry, because that entry may have had the write', async () => {
    const world = await opened()
    await crash(world, () => world.disk.corruptEntry())
    expect(() => world.store.writeIds.has(RETRY)).toThrow('CONNECTION_LOST')
  })
})

describe('[STORE-4] a replayed commit whose base row is corrupt', () => {
  /** The row has a local change, which the peer lacks. */
  const replayed = async (commit: (world: StoreWorld) => Promise<void>) => {
    const world = await opened()
    await world.change(KEY, [{ kind: 'set', path: '/theme', value: 'dark' }])
    await world.stop('close')
    await world.open()
    await commit(world)
    await crash(world, () => expect(world.disk.corruptRow()).toBe(KEY))
    return { reading: await world.settled(world.store.read(KEY)), reported: world.store.recovered.corrupt }
  }

  it.each(['changes', 'lease', 'record'] as const)(
    "the session is reported as corrupt, and is not rebuilt from a peer's %s alone",
    async (kind) => {
      const outcome = await replayed((world) => world.peerChanges(KEY, 'second', kind))
      expect(outcome).toMatchObject({ reading: { state: 'corrupt' }, reported: [KEY] })
    },
  )

  const end = { reason: 'logout', timestamp: nextTimestamp(undefined, 1, PEER_FEED), retainUntil: 2 } as const

  it.each([
    ["a user's cutoffs", { cutoff: { subject: KEY, entries: [{ ...end, except: [] }] } }],
    ['other parts', { others: new Map([[100, Uint8Array.of(1)]]) }],
  ])('a tombstone with %s is reported as corrupt, because the row may have had more of them', async (_, parts) => {
    const outcome = await replayed((world) => world.peerRelays(KEY, { kind: 'ended', end, ...parts }))
    expect(outcome).toMatchObject({ reading: { state: 'corrupt' }, reported: [KEY] })
  })

  it('a logout still ends the session', async () => {
    const outcome = await replayed((world) => world.end(KEY))
    expect(outcome).toMatchObject({ reading: { record: { kind: 'ended' } }, reported: [] })
  })
})
