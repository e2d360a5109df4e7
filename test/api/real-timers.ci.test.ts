/** Tests of the session API that wait for a real timer: of the collection on LevelDB, or of a peer that is down. */
import type { Row, Storage, StorageEngine } from '@sojourn/core/internal'
import { sessionKey } from '@sojourn/core/internal'
import { levelEngine } from '@sojourn/store'
import { afterEach, describe, expect, it } from 'vitest'
import { freePort } from '#support/free-port.js'
import { openRegions, SECRET, steppedClock } from '#support/regions/region.js'
import { closeOpened, MINUTE, open, temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

describe('the events of a replica', () => {
  it('[EXP-4] expired sessions and tombstones are purged with all their rows after purgeGrace', async () => {
    let storage: Storage | undefined
    const kept: StorageEngine = {
      async open(location) {
        storage = await levelEngine.open(location)
        return storage
      },
    }
    const rows = async () => {
      const out: Row[] = []
      // Nothing is written at this time, as the engine requires.
      for await (const chunk of storage!.rows.scan()) out.push(...chunk)
      return out.filter(([key]) => key[0] === 'r'.charCodeAt(0))
    }
    const options = {
      location: await temporary(),
      ports: { storage: kept },
      purgeGrace: 50,
      session: { maxLifetime: 2_000 },
    }
    let eu = await open(options)
    const { id } = await eu.create({ a: 1 }, { id: 'again', idleTimeout: 50 })
    const ended = await eu.create({ a: 'x'.repeat(1_000) })
    await eu.end(ended.id)
    // A clean close updates the rows.
    await eu.close()
    eu = await open(options)
    const key = Buffer.from(sessionKey(ended.id), 'hex')
    const left = (await rows()).filter((row) => row.some((part) => Buffer.from(part).includes(key)))
    expect(left.length, 'the record, and nothing else').toBe(1)
    // The tombstone itself, and its index data.
    for (const [, value] of left) expect(value.length).toBeLessThanOrEqual(48 + 40)
    await until(() => eu.status().expired === 1 || eu.status().sessions === 0, 'the expiry')
    await until(() => eu.status().expired === 0, 'the purge')
    expect(eu.status()).toMatchObject({ sessions: 0, tombstones: 1 })
    // Expired sessions leave no tombstone, so the id is free.
    await eu.create({}, { id, idleTimeout: 50 })
    await until(() => eu.status().expired === 0 && eu.status().sessions === 0, 'the second purge')
    await until(() => eu.status().tombstones === 0, 'the purge of the tombstone')
    await eu.close()
    eu = await open(options)
    expect(await rows()).toEqual([])
    expect(eu.status().store.journalBytes).toBeLessThan(4_096)
  })
})

describe('two regions', () => {
  it('a renewal restores a session that the other region has purged', async () => {
    const clock = steppedClock()
    await using regions = await openRegions(['eu', 'us'], { disk: true, maxClockSkew: '1d', ports: { clock } })
    const { id } = await regions.eu.create({ n: 1 }, { idleTimeout: '30m' })
    await regions.settled()
    await regions.cut('eu', 'us')
    clock.advance(20 * MINUTE)
    await regions.eu.touch(id)
    clock.advance(20 * MINUTE)
    // A replica without peers uses its own clock a minute after opening.
    await regions.reopen('us')
    clock.advance(MINUTE)
    await until(() => {
      const { sessions, expired } = regions.us.status()
      return sessions + expired === 0
    }, 'the purge')
    regions.heal('eu', 'us')
    await regions.settled()
    expect((await regions.us.get(id))?.data).toEqual({ n: 1 })
    await regions.us.increment(id, '/n')
    await regions.settled()
    expect((await regions.eu.get(id))?.data).toEqual({ n: 2 })
  })
})

describe('openReplica', () => {
  it('a replica opens and serves calls even if a peer is down', async () => {
    const eu = await open({
      secret: SECRET,
      peers: { us: `ws://127.0.0.1:${await freePort()}` },
      links: { maxReconnectDelay: 20 },
    })
    const { id } = await eu.create({ a: 1 })
    expect((await eu.get(id))?.data).toEqual({ a: 1 })
    expect(eu.status().links.us!.state).toBe('down')
  })
})
