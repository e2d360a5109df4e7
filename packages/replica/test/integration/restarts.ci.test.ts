/** Checks that restarts do not add an actor to each session, unless reusing the actor would be unsafe. */
import { cp, rename } from 'node:fs/promises'
import { openReplica, type Replica } from '@sojourn/replica'
import { describe, expect, test } from 'vitest'
import { openRegions, steppedClock } from '#support/regions/region.js'
import { emptyPlace } from '#support/stores/encrypted.js'

const SECRET = 'a secret of sixteen characters'

const open = (location: string, peers: { readonly [region: string]: null } = {}) =>
  openReplica({
    region: 'eu',
    location,
    fsync: 'never',
    peers,
    ...(Object.keys(peers).length > 0 && { secret: SECRET }),
  })

/** The size of all records in bytes. */
const sizeOf = async (replica: Replica): Promise<number> => {
  let bytes = 0
  for await (const rows of replica.rows()) for (const [key, value] of rows) if (key[0] === 0x72) bytes += value.length
  return bytes
}

/** An actor and its numbers take about 19 bytes. */
const ACTOR_BYTES = 16

/**
 * Reopens the region, overwrites a value with one of the same length, and returns the bytes that the record grew by.
 */
const growth = async (location: string, id: string, peers?: { readonly [region: string]: null }): Promise<number> => {
  await using replica = await open(location, peers)
  const before = await sizeOf(replica)
  await replica.update(id, { text: `${(await replica.get(id))!.data.text}`.split('').reverse().join('') })
  return (await sizeOf(replica)) - before
}

const storeWithSession = async () => {
  const location = `${await emptyPlace()}/store`
  await using replica = await open(location)
  return { location, id: (await replica.create({ text: 'abc', other: 1 })).id }
}

describe('author ids (actors) across restarts', () => {
  test('a session that is changed after each restart of its region does not grow by a new author id each time', async () => {
    const { location, id } = await storeWithSession()
    await growth(location, id)
    let grown = 0
    for (let restart = 0; restart < 20; restart++) grown += await growth(location, id)
    expect(grown).toBeLessThan(ACTOR_BYTES)
    await rename(location, `${location}-moved`)
    expect(await growth(`${location}-moved`, id)).toBeLessThan(ACTOR_BYTES)
  })

  test('a restarted region writes under a new author id if its directory was copied or a peer cannot be reached', async () => {
    const { location, id } = await storeWithSession()
    await cp(location, `${location}-copy`, { recursive: true })
    expect(await growth(`${location}-copy`, id)).toBeGreaterThanOrEqual(ACTOR_BYTES)
    expect(await growth(location, id, { us: null })).toBeGreaterThanOrEqual(ACTOR_BYTES)
    expect(await growth(location, id)).toBeGreaterThanOrEqual(ACTOR_BYTES)
  })

  /** The time that a peer needs to persist the region's new incarnation. */
  const NOTED_MS = 5_000

  test.each([[['eu', 'us'] as const], [['eu', 'us', 'ap'] as const]])(
    'a session does not grow when linked regions restart one after another: %j',
    async (names) => {
      const clock = steppedClock()
      await using regions = await openRegions<'eu' | 'us' | 'ap'>(names, {
        disk: true,
        fsync: 'never',
        ports: { clock },
        links: { timeout: '1m' },
      })
      const { id } = await regions.eu.create({ text: 'abc', region: 'eu' })
      const sizes: number[] = []
      for (let restart = 0; restart < 8; restart++) {
        for (const name of names) {
          await regions.settled()
          const replica = await regions.reopen(name)
          await regions.settled()
          // All peers have answered.
          await replica.get(id, { read: 'all' })
          clock.advance(NOTED_MS)
          await replica.update(id, { text: String(100 + restart), region: name })
        }
        sizes.push(await sizeOf(regions.eu))
      }
      // The actors' counters sometimes need one more byte.
      expect(sizes.at(-1)).toBeLessThan(sizes[0]! + 2 * ACTOR_BYTES)
    },
  )
})
