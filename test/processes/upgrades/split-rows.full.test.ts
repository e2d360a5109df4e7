/** Upgrades a directory with large sessions from a real build of 0.8.0, and takes it back by the manual. */
import { randomBytes } from 'node:crypto'
import type { RegionOptions, RegionStatus } from '@sojourn/region'
import { afterEach, beforeAll, expect, it } from 'vitest'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { type MemberProcess, startMember } from '#support/processes/region-member.js'
import { closeOpened, open, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { ringOf } from '#support/stores/encrypted.js'
import { until } from '#support/until.js'

let earlier: (name: string) => string
beforeAll(async () => {
  earlier = await buildOf('0e1e8e1c')
}, BUILDING_MS)

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

const start = async (build: 'earlier' | 'current', options: Omit<RegionOptions, 'ports'>) =>
  opened.add(await startMember(options, [], build === 'earlier' ? earlier('region') : undefined))

const stop = async (member: MemberProcess): Promise<void> => {
  await member.call('close')
  await member.close()
}

const shardsOf = async (member: MemberProcess) =>
  (await member.call<RegionStatus>('status')).shards.flatMap(({ replica }) => replica ?? [])

const splitCountOf = async (member: MemberProcess) =>
  (await shardsOf(member)).filter(({ store }) => store.bodies).length

const largeData = () => ({ n: 0, token: randomBytes(2_000).toString('hex') })

it.each([undefined, ringOf('a')])(
  '[BODY-2] workers of both releases share a directory during an upgrade and on the way back (%#)',
  async (encryption) => {
    const limits = { checkpointBytes: 1 }
    const place = { region: 'eu', location: await temporary(), shards: 4, encryption, limits, expectEmpty: true }
    const first = await start('earlier', place)
    const ids = await Promise.all(Array.from({ length: 80 }, async () => (await first.call('create', largeData())).id))
    let rounds = 0
    /** Adds 1 to each session, and checks that no earlier addition is lost. */
    const addAt = async (member: MemberProcess) => {
      rounds++
      const sessions = await Promise.all(ids.map((id) => member.call('add', id)))
      expect(sessions.map(({ data }) => data.n)).toEqual(ids.map(() => rounds))
    }

    const second = await start('current', { ...place, maxFormat: 6 })
    await until(async () => (await shardsOf(second)).length === 2, 'half of the shards')
    await addAt(second)
    await until(async () => (await shardsOf(second)).every(({ store }) => store.checkpoints.rows > 0), 'checkpoints')
    expect(await splitCountOf(second)).toBe(0)
    await stop(first)
    await until(async () => (await second.call<RegionStatus>('status')).processes.length === 1, 'one process')
    await addAt(second)
    await until(async () => (await splitCountOf(second)) === 4, 'split rows in all shards')

    const feeds = (await shardsOf(second)).map(({ replica }) => replica)
    const late = await start('earlier', place)
    for (let round = 0; round < 10; round++) await second.call('refresh')
    await addAt(late)
    expect((await shardsOf(second)).map(({ replica }) => replica)).toEqual(feeds)
    await stop(late)
    await second.close()
    await expect(start('earlier', place)).rejects.toMatchObject({ code: 'STORE_FORMAT' })

    const held = await start('current', { ...place, maxFormat: 5 })
    await addAt(held)
    await until(async () => (await splitCountOf(held)) === 0, 'whole rows')
    const back = await start('earlier', place)
    await until(async () => (await shardsOf(back)).length === 2, 'half of the shards')
    await stop(held)
    await addAt(back)
    expect(await back.call('warnings')).toEqual([])
  },
)

it.each([0, 20])('[BODY-5] a deploy without maxFormat is rolled back, with %i sessions of 0.8.0', async (count) => {
  const place = { region: 'eu', location: await temporary(), shards: 2, expectEmpty: true }
  const first = await start('earlier', place)
  await Promise.all(Array.from({ length: count }, () => first.call('create', largeData())))
  await stop(first)
  const current = await start('current', place)
  const ids = await Promise.all(Array.from({ length: 20 }, async () => (await current.call('create', largeData())).id))
  await stop(current)
  const back = await start('earlier', place)
  for (const id of ids) expect((await back.call('add', id)).data.n).toBe(1)
})

it('[BODY-5] 0.8.0 opens a new directory without large sessions', async () => {
  const place = { region: 'eu', location: await temporary(), expectEmpty: true }
  const current = await start('current', place)
  const { id } = await current.call('create', { n: 0 })
  await stop(current)
  const back = await start('earlier', place)
  expect((await back.call('add', id)).data.n).toBe(1)
  expect(await back.call('warnings')).toEqual([])
})

it('[BODY-2] 0.8.0 restores the backup of a split directory', async () => {
  const location = await temporary()
  const writer = await open({ location })
  const data = largeData()
  const { id } = await writer.create(data)
  await writer.close()
  const source = await open({ location })
  expect(source.status().store.bodies).toBeDefined()
  const restored = await temporary()
  const { fillStore, levelEngine } = loadEarlier(earlier('store'))
  await fillStore(levelEngine, restored, source.rows(), { region: source.region })
  const member = await start('earlier', { region: source.region, location: restored })
  expect((await member.call('get', id)).data).toEqual(data)
})
