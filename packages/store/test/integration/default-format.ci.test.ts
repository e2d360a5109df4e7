/** Which directories switch to format 6 without being asked. */
import { randomBytes } from 'node:crypto'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import { openRegion, type Region, type RegionOptions } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { loadConfig } from '@sojourn/server'
import { fillStore, levelEngine } from '@sojourn/store'
import { describe, expect, it } from 'vitest'
import { startMember } from '#support/processes/region-member.js'
import { startServer, TOKENS } from '#support/regions/servers.js'
import { emptyPlace, raw, ringOf } from '#support/stores/encrypted.js'
import { journalAt, rowsAt } from '#support/stores/rot.js'
import { until } from '#support/until.js'
import { isSplitFormat } from '../../src/opening/format.js'
import { BODY_LOG_KEY, FORMAT_KEY } from '../../src/records/row.js'

const FORMAT_4 = join(import.meta.dirname, '../../../../test/support/fixtures/store-format-4/clear')

const largeData = () => ({ token: randomBytes(2_000).toString('hex') })
const open = (location: string, options: Partial<RegionOptions> = {}) =>
  openRegion({ region: 'eu', location, expectEmpty: true, ...options })

/** Returns a directory that has run once, without sessions. */
const used = async (options: Partial<RegionOptions> = {}): Promise<string> => {
  const location = await emptyPlace()
  await (await open(location, options)).close()
  return location
}

/** Returns a directory as versions up to 0.9 leave it: without a log of bodies, unless it is split. */
const older = async (isSplit = false): Promise<string> => {
  const location = await used()
  await raw(location, ({ rows }) => rows.write([{ type: 'del', key: BODY_LOG_KEY }], true))
  if (isSplit) await splitsAt(location, { maxFormat: 6 })
  return location
}

/** Stores large sessions, and says for each shard whether it has split them. */
const splits = async (region: Region): Promise<boolean[]> => {
  await Promise.all(Array.from({ length: 60 }, () => region.create(largeData())))
  const stores = [...region.replicas.values()].map(({ runtime }) => runtime.store)
  await Promise.all(stores.map((store) => store.checkpoint()))
  return stores.map(({ figures }) => figures.bodies !== undefined)
}

const splitsAt = async (location: string, options: Partial<RegionOptions> = {}): Promise<boolean[]> => {
  await using region = await open(location, options)
  return await splits(region)
}

const hasFormat6 = (location: string) => raw(location, async ({ rows }) => isSplitFormat(await rows.get(FORMAT_KEY)))

describe('[BODY-5] without maxFormat', () => {
  it.each([{}, { shards: 2 }, { encryption: ringOf('a') }])(
    'a new directory switches, also if its first large session follows a restart (%#)',
    async (options: Partial<RegionOptions>) => {
      expect(await splitsAt(await used(options), options)).toEqual(Array(options.shards ?? 1).fill(true))
    },
  )

  it('an older directory keeps its format, even if it had no sessions, until maxFormat is 6', async () => {
    const location = await older()
    expect(await splitsAt(location)).toEqual([false])
    expect(await splitsAt(location)).toEqual([false])
    expect(await hasFormat6(location)).toBe(false)
    expect(await splitsAt(location, { maxFormat: 6 })).toEqual([true])
    expect(await splitsAt(location)).toEqual([true])
  })

  it('a directory of format 4 switches to format 5, and no further', async () => {
    const location = await emptyPlace()
    cpSync(FORMAT_4, location, { recursive: true })
    await using region = await open(location)
    expect(await splits(region)).toEqual([false])
    expect(region.status().shards[0]!.replica!.format).toEqual({ current: 5, reasons: [] })
  })

  it('a new directory that began with format 4 stays at format 5', async () => {
    expect(await splitsAt(await used({ maxFormat: 4 }))).toEqual([false])
  })

  it.each([
    ['new', used],
    ['split', () => older(true)],
  ])('a %s directory keeps format 5 after a run with maxFormat: 5', async (_, make) => {
    const location = await make()
    await (await open(location, { maxFormat: 5 })).close()
    expect(await splitsAt(location)).toEqual([false])
  })

  it('a restored directory is new', async () => {
    await using source = await openReplica({ region: 'eu', location: await older() })
    const location = await emptyPlace()
    await fillStore(levelEngine, location, source.rows(), { region: 'eu' })
    expect(await splitsAt(location)).toEqual([true])
  })

  it.each([
    ['rows', [rowsAt]],
    ['journal', [journalAt]],
    ['rows and journal', [rowsAt, journalAt]],
  ])('an older directory that has lost its %s is not new', async (_, parts) => {
    const location = await older()
    for (const partAt of parts) rmSync(partAt(location), { recursive: true })
    await using region = await open(location)
    region.on('fault', () => {})
    expect(await splits(region)).toEqual([false])
  })

  describe.each([
    { source: 'an older', make: () => older(), isSplit: false },
    { source: 'a new', make: () => used(), isSplit: true },
    { source: 'a split', make: () => older(true), isSplit: true },
  ])('the successors of $source directory behave like it', ({ make, isSplit }) => {
    it('after a move', async () => {
      await using region = await open(await emptyPlace(), { movedFrom: await make() })
      await until(() => region.move?.state === 'done', 'the move')
      expect(await splits(region)).toEqual([isSplit])
    })

    it('after a split into shards', async () => {
      await using region = await open(await make(), { shards: 2 })
      await until(() => region.move?.state === 'done' && region.replicas.size === 2, 'the split')
      expect(await splits(region)).toEqual([isSplit, isSplit])
    })
  })

  it.each([
    { options: {}, count: 1 },
    { options: { maxFormat: 5 }, count: 0 },
    { options: { limits: { minBodyBytes: 10_000 } }, count: 0 },
  ])('an older directory names the option once, if it has large sessions: %j', async ({ options, count }) => {
    const limits = { checkpointBytes: 1, ...options.limits }
    const member = await startMember({ region: 'eu', location: await older(), ...options, limits })
    try {
      for (let left = 5; left > 0; left--) await member.call('create', largeData())
      await member.call('close')
      const advice = expect.stringMatching(/maxFormat: 6.*disk writes.*0\.8\.0 then cannot open/)
      expect(await member.call('warnings')).toEqual(Array(count).fill(advice))
    } finally {
      await member.close()
    }
  })
})

describe('[BODY-5] an older directory switches only with an explicit 6', () => {
  it.each([undefined, 6])('in openReplica (%s)', async (maxFormat) => {
    const location = await older()
    const replica = await openReplica({ region: 'eu', location, maxFormat })
    await replica.create(largeData())
    await replica.close()
    expect(await hasFormat6(location)).toBe(maxFormat === 6)
  })

  it.each([{}, { SOJOURN_MAX_FORMAT: '6' }])('in a server (%j)', async (env) => {
    const data = await emptyPlace()
    const location = join(data, 'store')
    cpSync(await older(), location, { recursive: true })
    const server = await startServer('eu', data, { env, flags: { 'clients.port': '0' } })
    await until(() => server.status().listeners.clients, 'the listener')
    const client = await connect({ url: server.url('clients'), token: TOKENS.write })
    await client.create(largeData())
    await client.close()
    await server.stop()
    expect(await hasFormat6(location)).toBe('SOJOURN_MAX_FORMAT' in env)
  })

  it('although the setting of a server reads 6 by default', () => {
    const { settings } = loadConfig({ file: undefined, env: { SOJOURN_REGION: 'eu' }, flags: new Map() })
    expect(settings.maxFormat satisfies number).toBe(6)
  })
})
