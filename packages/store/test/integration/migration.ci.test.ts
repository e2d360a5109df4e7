/** Tests the conversion of stores that version 0.1.0 wrote. */
import {
  cpSync,
  createReadStream,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { type Row, sessionKey, systemClock } from '@sojourn/core/internal'
import type { ReplicaOptions } from '@sojourn/replica'
import { decodeBackup } from '@sojourn/server/parts'
import { fillStore, type Migration, reportingLevelEngine } from '@sojourn/store'
import { afterEach, describe, expect, test } from 'vitest'
import { closeOpened, open, refuses, temporary } from '#support/regions/replica.js'
import { until } from '#support/until.js'

afterEach(closeOpened)

const FIXTURE = join(import.meta.dirname, '../../../../test/support/fixtures/store-format-1')
const { now, kept, followed, chosen, gone, expiresAt } = JSON.parse(readFileSync(`${FIXTURE}.json`, 'utf8')) as {
  now: number
  kept: string
  followed: string
  chosen: string
  gone: readonly [ended: string, rotated: string, expired: string]
  expiresAt: Record<string, number>
}

/** A copy of a region's store from version 0.1.0. */
const copyOfOldStore = async (region: 'eu' | 'us'): Promise<string> => {
  const location = await temporary()
  cpSync(join(FIXTURE, region), location, { recursive: true })
  return location
}

const reports: Migration[] = []
const migrating = reportingLevelEngine((migration) => reports.push({ ...migration }))

/** Uses the time at which the stores were written. */
const reopen = (options: Partial<ReplicaOptions>) =>
  open({ ...options, ports: { clock: { ...systemClock, now: () => now }, storage: migrating } })

const EVERYTHING = {
  user: 'u1',
  minusZero: -0,
  none: null,
  yes: true,
  at: new Date(Date.UTC(2026, 10, 1)),
  bytes: Uint8Array.of(1, 2, 255),
  list: [1, { two: new Date(2), $odd: Uint8Array.of(3) }, []],
}

describe('conversion from version 0.1.0', () => {
  test('a store of version 0.1.0 is converted with all its data when it is opened, and its old files are deleted', async () => {
    reports.length = 0
    const location = await copyOfOldStore('eu')
    const eu = await reopen({ location })
    expect((await eu.get(kept))?.data).toEqual({
      ...EVERYTHING,
      views: 7,
      ratio: 0.5,
      cart: { tea: { count: 3 }, coffee: { count: 1 }, 'a/b~c': 'slash', empty: {} },
    })
    expect((await eu.get(followed))?.data).toEqual({ user: 'u5', views: 1, counts: { pages: 7 } })
    for (const [id, at] of Object.entries(expiresAt)) expect((await eu.get(id))?.expiresAt).toBe(at)
    for (const id of [...gone, chosen]) expect(await eu.get(id)).toBeUndefined()
    for (const id of [gone[0], gone[1], chosen])
      await refuses(eu.create({}, { id }), 'SESSION_EXISTS', { state: 'ended' })
    expect(reports.map(({ state }) => state)).toEqual(['begun', 'under way', 'done'])
    expect(reports.at(-1)).toMatchObject({ records: 6, of: 6, corrupt: 0 })
    await eu.increment(kept, '/cart/tea/count', 1)
    await eu.close()
    expect(
      readdirSync(location)
        .filter((name) => !name.startsWith('owner'))
        .sort(),
    ).toEqual(['journal', 'region', 'rows'])
    const again = await reopen({ location })
    expect((await again.get(kept))?.data.cart.tea.count).toBe(4)
  })

  test.each([
    ['one region after the other', true],
    ['all regions at once', false],
  ])('regions that diverged under version 0.1.0 converge after upgrading %s', async (_, isRolling) => {
    const secret = 'only-for-these-tests'
    const eu = await reopen({
      location: await copyOfOldStore('eu'),
      region: 'eu',
      secret,
      listen: { port: 0 },
      peers: { us: null },
    })
    if (isRolling) await eu.increment(kept, '/views', 1_000)
    const peers = { eu: `ws://127.0.0.1:${eu.address!.port}` }
    const us = await reopen({ location: await copyOfOldStore('us'), region: 'us', secret, peers })
    const views = isRolling ? 1_017 : 17
    await until(
      async () => (await us.get(kept))?.data.views === views && (await eu.get(kept))?.data.views === views,
      'both to have all views',
    )
    await until(async () => (await us.get(chosen)) === undefined, 'the end')
    for (const region of [eu, us]) {
      expect((await region.get(kept))?.data).toEqual({
        ...EVERYTHING,
        views,
        cart: { tea: { count: 3, note: 'green' }, coffee: { count: 1 }, 'a/b~c': 'slash', empty: {} },
      })
      expect((await region.get(followed))?.data).toEqual({ user: 'u5', views: 1, counts: { pages: 107 } })
    }
    expect(eu.status().links.us?.lastError).toBeUndefined()
  })

  test('the conversion from version 0.1.0 loses nothing if it crashes at any of its three stages', async () => {
    const whole = await copyOfOldStore('eu')
    await (await reopen({ location: whole })).close()
    const rows = join(whole, 'rows')

    const begun = await copyOfOldStore('eu')
    mkdirSync(join(begun, 'rows.converting'))
    writeFileSync(join(begun, 'rows.converting', 'CURRENT'), 'half')

    const unnamed = await copyOfOldStore('eu')
    renameSync(join(unnamed, 'CURRENT'), join(unnamed, 'CURRENT.converted'))
    cpSync(rows, join(unnamed, 'rows.converting'), { recursive: true })

    const uncleared = await copyOfOldStore('eu')
    renameSync(join(uncleared, 'CURRENT'), join(uncleared, 'CURRENT.converted'))
    cpSync(rows, join(uncleared, 'rows'), { recursive: true })

    for (const location of [begun, unnamed, uncleared]) {
      const eu = await reopen({ location })
      expect((await eu.get(kept))?.data.views).toBe(7)
      expect(eu.status()).toMatchObject({ sessions: 2 })
      expect(readdirSync(location).filter((name) => /CURRENT|converting|\.ldb/.test(name))).toEqual([])
    }
  })

  test('the conversion from version 0.1.0 reports a damaged record as corrupt, and keeps the other records', async () => {
    const location = join(await temporary(), 'store')
    const { rows } = await decodeBackup(createReadStream(join(FIXTURE, 'eu.backup')))
    const damaged = async function* () {
      for await (const chunk of rows)
        yield chunk.map(([key, value]): Row => {
          const isTarget = Buffer.from(key).toString('hex') === `72${sessionKey(kept)}`
          return [key, isTarget ? value.map((byte, index) => (index === 40 ? byte ^ 1 : byte)) : value]
        })
    }
    await fillStore(migrating, location, damaged())
    const eu = await reopen({ location })
    await refuses(eu.get(kept), 'STORE_CORRUPT')
    expect((await eu.get(followed))?.data.counts.pages).toBe(7)
  })

  test('a converted directory is refused and left unchanged if version 0.1.0 has run in it again', async () => {
    const location = await copyOfOldStore('eu')
    await (await reopen({ location })).close()
    cpSync(join(FIXTURE, 'eu'), location, { recursive: true })
    const before = readdirSync(location).filter((name) => !name.startsWith('owner'))
    await refuses(reopen({ location }), 'STORE_FORMAT', { message: expect.stringContaining('two stores') })
    expect(readdirSync(location).filter((name) => !name.startsWith('owner'))).toEqual(before)
    expect(existsSync(join(location, 'rows'))).toBe(true)
  })
})
