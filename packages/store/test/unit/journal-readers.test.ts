/** Tests named journal readers: which entries are retained for them, and how lost entries are reported. */
import { type Journal, type SessionKey, systemClock } from '@sojourn/core/internal'
import { completeStorage, IN_MEMORY, type JournalReader, levelEngine } from '@sojourn/store'
import { describe, expect, it } from 'vitest'
import { keyOf, StoreWorld, type StoreWorldOptions } from '#support/stores/store-world.js'
import type { StoreContext } from '../../src/context.js'
import { decodeCommits, encodeEntry, type JournalCommit } from '../../src/journal/commit.js'
import { entriesBetween, JournalReaders } from '../../src/journal/readers.js'
import { READERS_KEY } from '../../src/records/row.js'

const HOUR = 3_600_000

const newWorld = async (options: Partial<StoreWorldOptions> = {}): Promise<StoreWorld> => {
  const world = new StoreWorld({ seed: 1, fsync: 'everysec', limits: {}, appendMs: 0, isRemote: false, ...options })
  await world.open()
  return world
}

/** Creates sessions, each in its own entry. */
const create = async (world: StoreWorld, from: number, count: number): Promise<SessionKey[]> => {
  const keys = Array.from({ length: count }, (_, index) => keyOf(from + index))
  for (const key of keys) {
    await world.create(key, 100)
    await world.time.advance(1)
  }
  return keys
}

/** One entry as a reader receives it, or a gap of several, which has no commits. */
interface JournalPart {
  readonly through: number
  readonly commits: readonly JournalCommit[] | undefined
}

const unreadParts = async (journal: Journal, reader: JournalReader): Promise<JournalPart[]> => {
  const chunks = await Array.fromAsync(entriesBetween(journal, reader.through, journal.head))
  return chunks.flat().map(({ number, bytes }) => ({ through: number, commits: bytes && decodeCommits(bytes) }))
}

const read = async (world: StoreWorld, reader: JournalReader): Promise<JournalPart[]> =>
  (await world.settled(unreadParts(world.store.parts.journal, reader)))!

const keysOf = (parts: readonly JournalPart[]): SessionKey[] =>
  parts.flatMap(({ commits }) => (commits ?? []).map(({ key }) => key))

const follow = async (world: StoreWorld, name = 'events'): Promise<JournalReader> =>
  (await world.settled(world.store.readers.follow(name)))!

describe('named journal readers', () => {
  it.each(['close', 'kill', 'power'] as const)(
    'a journal reader gets every commit once and in order, across checkpoints and a restart (%s)',
    async (how) => {
      const world = await newWorld()
      await create(world, 0, 3)
      const reader = await follow(world)
      const first = await create(world, 3, 5)
      await world.time.advance(2 * HOUR)
      const parts = await read(world, reader)
      expect(keysOf(parts)).toEqual(first)
      reader.done(parts.at(-1)!.through)
      expect(await read(world, reader)).toEqual([])
      // Stored by the next checkpoint.
      await create(world, 8, 1)
      await world.time.advance(HOUR)
      const unread = await create(world, 9, 4)
      await world.time.advance(HOUR)
      await world.stop(how)
      await world.open()
      expect(keysOf(await read(world, await follow(world)))).toEqual([keyOf(8), ...unread])
    },
  )

  it('a journal reader gets new entries that reuse the numbers of entries lost in a crash', async () => {
    const world = await newWorld()
    const reader = await follow(world)
    await create(world, 0, 5)
    reader.done((await read(world, reader)).at(-1)!.through)
    await world.time.advance(HOUR)
    const { head } = world.journal!
    await world.stop('kill')
    while (world.journal!.head === head) world.disk.truncateJournal()
    await world.open()
    const created = await create(world, 10, 5)
    await world.stop('kill')
    await world.open()
    expect(keysOf(await read(world, await follow(world)))).toEqual(created)
  })

  it('a lagging reader retains only a bounded part of the journal, and is told which entries it missed', async () => {
    const world = await newWorld({ limits: { maxHeldJournalBytes: 5_000, checkpointBytes: 1_000 } })
    const [slow, quick] = [await follow(world, 'slow'), await follow(world, 'quick')]
    for (let from = 0; from < 100; from += 10) {
      const created = await create(world, from, 10)
      await world.time.advance(HOUR)
      const parts = await read(world, quick)
      expect(keysOf(parts)).toEqual(created)
      quick.done(parts.at(-1)!.through)
      expect(world.store.figures.journalBytes).toBeLessThan(8_000)
    }
    const [missed, ...rest] = await read(world, slow)
    expect(missed!.commits).toBeUndefined()
    expect(keysOf(rest).length).toBeLessThan(30)
    expect(keysOf(rest).at(-1)).toEqual(keyOf(99))
    // From now on, entries are kept again.
    slow.done(rest.at(-1)!.through)
    const created = await create(world, 100, 5)
    await world.time.advance(HOUR)
    expect(keysOf(await read(world, slow))).toEqual(created)
  })

  it('a lagging reader blocks neither a rekey nor the erasure of deleted data', async () => {
    const world = await newWorld({ isSealed: true })
    const reader = await follow(world)
    await create(world, 0, 5)
    world.rekey()
    await world.time.advance(HOUR)
    expect(world.rekeys.done).toBe(1)
    expect((await read(world, reader))[0]!.commits).toBeUndefined()
    await create(world, 5, 5)
    await world.end(keyOf(5))
    // Two intervals, and the time that the erasure takes.
    await world.time.advance(24 * HOUR + 60_000)
    expect(world.store.figures.journalBytes).toBeLessThan(1_000)
    expect(world.failures).toEqual([])
  })

  it('the number of readers and the length of their names are limited, and forgetting a reader frees its slot', async () => {
    const world = await newWorld()
    for (let count = 0; count < 16; count++) await follow(world, `reader ${count}`)
    await expect(follow(world)).rejects.toMatchObject({ code: 'OVERLOADED' })
    world.store.readers.forgetAbsent(['events'])
    await follow(world)
    await expect(follow(world, 'x'.repeat(65))).rejects.toMatchObject({ code: 'INVALID_OPTION' })
  })

  it('a reader whose stored position is corrupt gets all remaining entries, and is told of a possible gap', async () => {
    const storage = completeStorage(await levelEngine.open(IN_MEMORY))
    await storage.rows.write([{ type: 'put', key: READERS_KEY, value: Buffer.from('no checksum') }], true)
    const entry = encodeEntry({ incarnation: undefined, commits: [], progress: undefined })
    for (let after = 0; after < 4; after++) await storage.journal.append(after, entry)
    await storage.journal.drop(2)
    const context = {
      ...storage,
      clock: systemClock,
      limits: { maxHeldJournalBytes: 1_000 },
    } as unknown as StoreContext
    const readers = await JournalReaders.open({
      ...context,
      writer: { head: 4 },
      feedLog: { neededAfter: Infinity, dropThrough() {} },
      room: { historyBytes: Infinity },
    })
    expect(await unreadParts(storage.journal, await readers.follow('events'))).toEqual([
      { through: 2, commits: undefined },
      { through: 3, commits: [] },
      { through: 4, commits: [] },
    ])
  })
})
