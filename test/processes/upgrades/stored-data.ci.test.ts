/**
 * What releases have stored opens whole in a region, and can be edited there: the directories, backups and databases in
 * test/support/fixtures. `packages/store/test/integration` has the details of single formats.
 */
import { readFileSync } from 'node:fs'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import { systemClock } from '@sojourn/core/internal'
import { type AnyData, openRegion, type Region } from 'sojourn'
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest'
import { commandHere } from '#support/processes/command-here.js'
import { output } from '#support/processes/program.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { hasPostgres, PostgresServer } from '#support/services/postgres.js'
import { ROOT } from '#support/sources.js'
import { until } from '#support/until.js'

const inFixtures = (path: string): string => join(ROOT, 'test/support/fixtures', path)
const notesOf = (format: number): AnyData => JSON.parse(readFileSync(inFixtures(`store-format-${format}.json`), 'utf8'))

/** What a fixture holds, and the settings with which it was written. */
interface Content {
  readonly now: number
  readonly options?: object
  /** The keys of an encrypted backup, as the command takes them. */
  readonly keys?: string
  /** The data of each live session, by id. */
  readonly live: { readonly [id: string]: object }
  readonly gone: readonly string[]
  /** The session of the user alice. */
  readonly login?: string
}

const formatOne = (): Content => {
  const { now, kept, followed, chosen, gone } = notesOf(1)
  const everything = {
    ...{ user: 'u1', views: 7, ratio: 0.5, minusZero: -0, none: null, yes: true },
    at: new Date(Date.UTC(2026, 10, 1)),
    bytes: Uint8Array.of(1, 2, 255),
    list: [1, { two: new Date(2), $odd: Uint8Array.of(3) }, []],
    cart: { tea: { count: 3 }, coffee: { count: 1 }, 'a/b~c': 'slash', empty: {} },
  }
  const live = { [kept]: everything, [followed]: { user: 'u5', views: 1, counts: { pages: 7 } } }
  return { now, live, gone: [...gone, chosen] }
}

const formatThree = (): Content => {
  const { now, sessions, gone } = notesOf(3)
  return { now, live: sessions, gone }
}

const formatFour = (name: 'clear' | 'sealed'): Content => {
  const { now, subjectKey, held } = notesOf(4)
  const { live, data, gone } = held[name]
  const content = { now, options: { subjectKey }, live: { [live]: data }, gone: [gone], login: live }
  if (name === 'clear') return content
  const key = Buffer.alloc(32, 9)
  const encryption = { keys: { fixture: key }, active: 'fixture' }
  return { ...content, options: { subjectKey, encryption }, keys: `fixture=${key.toString('base64url')}` }
}

/** The fixtures that `store-of-release.mjs` wrote. */
const ofRelease = (format: number, place: 'inDirectory' | 'inDatabase'): Content => {
  const { now, secret, [place]: content } = notesOf(format)
  return { now, options: { secret }, ...content }
}

const RELEASED_FORMATS = [5, 6]

const STORES = [
  { format: '1', directory: 'store-format-1/eu', backup: 'store-format-1/eu.backup', content: formatOne() },
  { format: '3', directory: 'store-format-3', backup: 'store-format-3.backup', content: formatThree() },
  ...(['clear', 'sealed'] as const).map((name) => ({
    format: `4 (${name})`,
    directory: `store-format-4/${name}`,
    backup: `store-format-4/${name}.backup`,
    content: formatFour(name),
  })),
  ...RELEASED_FORMATS.map((format) => ({
    format: `${format}`,
    directory: `store-format-${format}/eu`,
    backup: `store-format-${format}/eu.backup`,
    content: ofRelease(format, 'inDirectory'),
  })),
]

const expectWhole = async (region: Region, { live, gone, login }: Content): Promise<void> => {
  for (const [id, data] of Object.entries(live)) expect((await region.get(id))?.data).toEqual(data)
  for (const id of gone) expect(await region.get(id)).toBeUndefined()
  await until(async () => (await region.count()) === Object.keys(live).length, 'the number of sessions')
  if (login === undefined) return
  expect(await region.get(login)).toMatchObject({ subject: 'alice', device: 'phone', auth: { amr: ['pwd'] } })
  const devices = []
  for await (const { device } of region.sessionsOf('alice')) devices.push(device)
  expect(devices).toEqual(['phone'])
}

/**
 * During a partition, both regions add to each old array, and us overwrites each old number and string. Before format 5,
 * changes have no time, and arrays are plain values.
 */
const expectEditable = async (eu: Region, us: Region, { live }: Content): Promise<void> => {
  const overwrite = (data: AnyData) => {
    for (const [field, value] of Object.entries(data)) if (/number|string/.test(typeof value)) data[field] = 'new'
  }
  await eu.isolate()
  for (const id of Object.keys(live)) {
    for (const region of [eu, us]) await region.update(id, (draft) => void draft.list?.push(region.region))
    await us.update(id, overwrite)
  }
  await eu.rejoin()
  for (const region of [eu, us]) await region.replicated({ timeout: '1m' })
  for (const [id, old] of Object.entries<AnyData>(live)) {
    const { data } = (await eu.get(id))!
    const expected = { ...old }
    overwrite(expected)
    if (old.list) expected.list = [...old.list, ...(data.list.at(-1) === 'us' ? ['eu', 'us'] : ['us', 'eu'])]
    expect(data).toEqual(expected)
    expect((await us.get(id))?.data).toEqual(expected)
  }
}

/** Opens the stored region at the time of its fixture, beside a new region that copies it. */
const expectToOpen = async (location: string, content: Content, more: object = {}): Promise<void> => {
  const offset = content.now - Date.now()
  const clock = { ...systemClock, now: () => Date.now() + offset }
  const common = { secret: SECRET, ...content.options, ports: { clock } }
  const listen = { host: '127.0.0.1', port: 0 }
  await using eu = await openRegion({ ...common, ...more, region: 'eu', location, listen, peers: { us: null } })
  const peers = { eu: `ws://127.0.0.1:${eu.address!.port}` }
  const shards = eu.status().shards.length
  await using us = await openRegion({ ...common, region: 'us', location: await temporary(), shards, peers })
  for (const region of [eu, us]) {
    await until(() => region.isCaughtUp(), 'the catch-up')
    await expectWhole(region, content)
  }
  await expectEditable(eu, us, content)
}

const restore = async (backup: string, location: string, { keys }: Content): Promise<void> => {
  const flags = ['--location', location, '--dangerously-serve-at-once']
  const restored = await commandHere(['restore', inFixtures(backup), ...flags], { SOJOURN_ENCRYPTION_KEYS: keys })
  expect(restored.code, restored.stderr).toBe(0)
}

afterEach(closeOpened)

describe.each(STORES)('[UPGRADE-3] store format $format', ({ directory, backup, content }) => {
  it('a directory opens whole, and its old values can be edited', async () => {
    const location = await temporary()
    await cp(inFixtures(directory), location, { recursive: true })
    await expectToOpen(location, content)
  })

  it('a backup is restored whole into a directory, and its old values can be edited', async () => {
    const location = await temporary()
    await restore(backup, location, content)
    await expectToOpen(location, content)
  })
})

describe.skipIf(!(await hasPostgres()))('[UPGRADE-3] earlier store formats on PostgreSQL', () => {
  const IN_DATABASE = { processes: { host: '127.0.0.1', lease: '15s', timeout: '1m' } }
  let postgres: PostgresServer
  let databaseCount = 0
  beforeAll(async () => {
    postgres = await PostgresServer.start()
  })
  afterAll(() => postgres[Symbol.asyncDispose]())

  const newDatabase = async (): Promise<string> => {
    const name = `stored_${databaseCount++}`
    await postgres.execute(`CREATE DATABASE ${name}`)
    return postgres.at({ pathname: name })
  }

  it.each(STORES)(
    'a backup of format $format is restored whole into a database, and its old values can be edited',
    async ({ backup, content }) => {
      const location = await newDatabase()
      await restore(backup, location, content)
      await expectToOpen(location, content, IN_DATABASE)
    },
  )

  it.each(RELEASED_FORMATS)(
    'a database that a release of format %i wrote opens whole, and its old values can be edited',
    async (format) => {
      const location = await newDatabase()
      await output('psql', [location, '--set=ON_ERROR_STOP=1', '--file', inFixtures(`store-format-${format}/eu.sql`)])
      await expectToOpen(location, ofRelease(format, 'inDatabase'), IN_DATABASE)
    },
  )
})
