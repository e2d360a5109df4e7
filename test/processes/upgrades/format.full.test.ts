/** Upgrades from a real build of format 4. */
import { isDeepStrictEqual } from 'node:util'
import type { RegionOptions, RegionStatus } from '@sojourn/region'
import { afterEach, beforeAll, expect, it } from 'vitest'
import { BUILDING_MS, buildOf, loadEarlier } from '#support/processes/earlier-build.js'
import { type MemberProcess, startMember } from '#support/processes/region-member.js'
import { type Address, openProxy } from '#support/regions/proxy.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, open, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const EVERYWHERE = { write: 'all', timeout: '30s' }

let earlier: (name: string) => string
beforeAll(async () => {
  earlier = await buildOf('38f02203')
}, BUILDING_MS)

const opened = new Opened()
afterEach(async () => {
  await opened.close()
  await closeOpened()
})

type Build = 'earlier' | 'current'

const start = async (build: Build, options: Omit<RegionOptions, 'ports'>) =>
  opened.add(await startMember(options, [], build === 'earlier' ? earlier('region') : undefined))

const stop = async (member: MemberProcess): Promise<void> => {
  await member.call('close')
  await member.close()
}

/** The status of the first shard; undefined if another process runs it. */
const statusOf = async (member: MemberProcess) => (await member.call<RegionStatus>('status')).shards[0]!.replica

const untilReason = (member: MemberProcess, reason: string) =>
  until(async () => (await statusOf(member))?.format?.reasons.join().includes(reason), reason)

const untilSwitched = (member: MemberProcess) =>
  until(async () => (await statusOf(member))?.format?.current === 5, 'format 5')

const cartAt = async (member: MemberProcess, id: string): Promise<string[]> =>
  (await member.call<{ data: { cart: { id: string }[] } }>('get', id)).data.cart.map((item) => item.id)

/** Two regions, of which `us` dials `eu`. */
const twoRegions = async () => {
  const locations = { eu: await temporary(), us: await temporary() }
  // A new region that meets no peer within the timeout switches its format alone, and a start can be slow.
  const links = { heartbeat: 50, timeout: 120_000, maxReconnectDelay: 100 }
  const listen = { port: 0 }
  const options = { secret: SECRET, links }
  const eu = await start('current', { ...options, region: 'eu', location: locations.eu, listen, peers: { us: null } })
  const address = await eu.call<Address>('address')
  const proxy = opened.add(await openProxy(() => address))
  const startUs = (build: Build, more: Partial<RegionOptions> = {}) =>
    start(build, { ...options, region: 'us', location: locations.us, peers: { eu: proxy.url }, ...more })
  const { id } = await eu.call('create', { cart: [{ id: 'a' }] })

  /** Pushes an item in each region during a partition. Resolves with the cart on which they then agree. */
  const pushApart = async (us: MemberProcess, item: string): Promise<string[]> => {
    await eu.call('update', id, { round: item }, EVERYWHERE)
    proxy.cut()
    await eu.call('push', id, { id: `${item} of eu` })
    await us.call('push', id, { id: `${item} of us` })
    proxy.heal()
    for (const [index, each] of [eu, us].entries()) await each.call('update', id, { [`saw${index}`]: item }, EVERYWHERE)
    await until(async () => isDeepStrictEqual(await cartAt(eu, id), await cartAt(us, id)), 'the carts to agree')
    return cartAt(eu, id)
  }
  return { eu, startUs, id, pushApart }
}

it("[FORMAT-1] [UPGRADE-1] two regions agree on an array's content through an upgrade, a rollback and the format switch", async () => {
  const { eu, startUs, id, pushApart } = await twoRegions()
  let us = await startUs('earlier')
  expect(await pushApart(us, 'b')).toHaveLength(2)
  await untilReason(eu, '"us" runs an earlier version')

  await stop(us)
  us = await startUs('current', { maxFormat: 4 })
  expect(await pushApart(us, 'c')).toHaveLength(3)
  await untilReason(eu, '"us" has a lower maxFormat')

  await stop(us)
  const last = await startUs('earlier')
  us = await startUs('current')
  const before = await pushApart(us, 'd')
  expect(before).toHaveLength(4)
  expect((await statusOf(eu))!.format!.current).toBe(4)

  await stop(last)
  for (const each of [eu, us]) await untilSwitched(each)
  const merged = await pushApart(us, 'e')
  expect([merged.slice(0, 4), merged.slice(4).sort()]).toEqual([before, ['e of eu', 'e of us']])

  const late = await startUs('earlier')
  await late.call('push', id, { id: 'f' }, EVERYWHERE)
  for (const each of [eu, us, late]) expect(await cartAt(each, id)).toEqual([...merged, 'f'])
})

it('[FORMAT-3] an earlier version refuses a format 5 store after a crash or a close, and is refused as a peer', async () => {
  const { eu, startUs, id } = await twoRegions()
  for (const end of [(member: MemberProcess) => member.close(), stop]) {
    const us = await startUs('current')
    await untilSwitched(us)
    await eu.call('push', id, { id: end.name }, EVERYWHERE)
    await end(us)
    await expect(startUs('earlier')).rejects.toMatchObject({ code: 'STORE_FORMAT' })
  }
  const empty = await startUs('earlier', { location: await temporary() })
  for (const [member, peer] of [[empty, 'eu'] as const, [eu, 'us'] as const])
    await until(async () => (await statusOf(member))!.links[peer]!.lastError?.code === 'LINK_VERSION', 'the refusal')
  expect(await empty.call('count')).toBe(0)
})

it('[FORMAT-1] [FORMAT-3] a process of an earlier version delays the format switch, and gets no shard after it', async () => {
  const place = { region: 'eu', location: await temporary(), shards: 4 }
  const shardsOf = async (member: MemberProcess) =>
    (await member.call<RegionStatus>('status')).shards.flatMap(({ replica }) => replica ?? [])
  const first = await start('earlier', place)
  const { id } = await first.call('create', { cart: [{ id: 'a' }] })
  const current = await start('current', place)
  await until(async () => (await shardsOf(current)).length === 2, 'half of the shards')
  for (const { format } of await shardsOf(current))
    expect(format).toEqual({ current: 4, reasons: [expect.stringContaining('runs an earlier version')] })
  await stop(first)
  const switched = async () => (await shardsOf(current)).filter(({ format }) => format!.current === 5)
  const feeds = await until(async () => {
    const all = await switched()
    return all.length === 4 && all.map(({ replica }) => replica)
  }, 'all shards to switch')
  const late = await start('earlier', place)
  for (let round = 0; round < 10; round++) await current.call('refresh')
  await late.call('push', id, { id: 'b' })
  expect(await cartAt(current, id)).toEqual(['a', 'b'])
  expect((await switched()).map(({ replica }) => replica)).toEqual(feeds)
})

it.each<[Build, Build]>([
  ['earlier', 'current'],
  ['current', 'earlier'],
])(
  '[GUAR-2] [UPGRADE-1] no process returns an outdated session while the %s build hands a shard to the %s one',
  async (...builds) => {
    const kill = (member: MemberProcess) => member.close()
    for (const end of [kill, stop]) {
      const place = { region: 'eu', location: await temporary(), processes: { timeout: '60s' } } as const
      const enter = (build: Build) => start(build, build === 'current' ? { ...place, maxFormat: 4 } : place)
      const [owner, next] = [await enter(builds[0]), await enter(builds[1])]
      const readers = [await enter('current'), await enter('earlier')]
      const { id } = await owner.call('create', { n: 0 })
      let n = 0
      const count = async (writers: readonly MemberProcess[]) => {
        for (const writer of [...writers, ...writers]) {
          await writer.call('add', id)
          n++
          for (const reader of readers) expect((await reader.call('get', id)).data).toEqual({ n })
        }
      }
      await count([owner, next, ...readers])
      for (const reader of readers) reader.signal('SIGSTOP')
      // A process that closes waits for the paused ones, after it has given its shard away.
      const ended = end(owner)
      await until(() => next.call('refresh').then(() => statusOf(next)), 'the next owner')
      await next.call('add', id)
      n++
      const reads = readers.map((reader) => reader.call('get', id))
      for (const reader of readers) reader.signal('SIGCONT')
      for (const read of reads) expect((await read).data).toEqual({ n })
      await ended
      await count([next, ...readers])
    }
  },
)

it('[FORMAT-3] an earlier version restores a backup of format 4, and refuses one of format 5', async () => {
  const { fillStore, levelEngine } = loadEarlier(earlier('store')) as typeof import('@sojourn/store')
  const restore = async (maxFormat: number, isForeign: boolean) => {
    const replica = await open({ maxFormat })
    await replica.create({ cart: [] })
    return fillStore(levelEngine, await temporary(), replica.rows(), { isForeign })
  }
  expect(await restore(4, false)).toBe(2)
  for (const isForeign of [false, true])
    await expect(restore(5, isForeign)).rejects.toMatchObject({ code: 'STORE_FORMAT' })
})
