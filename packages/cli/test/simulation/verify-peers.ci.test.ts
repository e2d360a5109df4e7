/** The comparison behind `sojourn verify --with-peers`, between three distant regions that keep writing. */
import { decodeItem } from '@sojourn/core/internal'
import { SHARD_CALLS, type ShardCaller } from '@sojourn/region/admin'
import type { Replica } from '@sojourn/replica'
import { describe, expect, it, vi } from 'vitest'
import type { RegionsOptions } from '#support/regions/regions.js'
import { type Machines, type Regions, withRegions } from '#support/simulation/virtual-regions.js'
import { comparePeer } from '../../src/status/verify-peers.js'

const NAMES = ['ap', 'eu', 'us'] as const
type Name = (typeof NAMES)[number]

const WAIT_MS = 4_000
const DISTANT = { latencyMs: 40, jitterMs: 5, bytesPerMs: 10_000, loss: 0, duplication: 0 }
/** The product's own pace, so that the messages of anti-entropy mix with the answers. */
const LINKS = { heartbeat: '1s', digestInterval: '1s' } as const
/** Above this size, a store asks its peers about the top-level ranges. */
const LARGE = 16_500

interface World extends Machines<Name> {
  readonly regions: Regions<Name>
  /** A session that the traffic leaves alone. */
  readonly idle: { readonly id: string; readonly handle: string }
  /** Compares a region with both peers, and checks that this takes little longer than the wait. */
  verify(name: Name, waitMs?: number): Promise<{ [peer: string]: string }>
}

const shardsOf = (replica: Replica) =>
  ({
    onShards: async (_: 'prove', [peer, ranges]: [string, number[] | null]) =>
      new Map([[0, await SHARD_CALLS.prove(replica, { shard: 0, shards: 1 }, peer, ranges)]]),
  }) as unknown as ShardCaller

/** Runs a test while each region makes 50 writes a second. */
const underTraffic = (size: number, options: RegionsOptions<Name>, test: (world: World) => Promise<void>) =>
  withRegions(NAMES, { ...options, links: { ...LINKS, ...options.links }, seed: 1 }, async (regions, machines) => {
    const { time, network } = machines
    const ids: string[] = []
    while (ids.length < size)
      for (const { id } of await Promise.all(Array.from({ length: 500 }, () => regions.eu.create({})))) ids.push(id)
    const idle = await regions.eu.create({})
    for (const from of NAMES) for (const to of NAMES) if (from !== to) network.setWire(from, to, DISTANT)
    await time.sleep(5_000)
    let isOver = false
    const traffic = regions.all.map(async (region, offset) => {
      for (let n = 0; !isOver; n++) {
        await (n % 5 === 0 ? region.create({}) : region.update(ids[(7 * n + 101 * offset) % size]!, { [offset]: n }))
        await time.sleep(20)
      }
    })
    const verify = async (name: Name, waitMs = WAIT_MS) => {
      const { clock } = regions[name].runtime
      const startedAt = time.now
      const compare = async (peer: Name) => [peer, await comparePeer(shardsOf(regions[name]), peer, { waitMs, clock })]
      const results = await Promise.all(NAMES.filter((peer) => peer !== name).map(compare))
      expect(time.now - startedAt).toBeLessThan(waitMs + 3_000)
      return Object.fromEntries(results)
    }
    await test({ ...machines, regions, idle, verify }).finally(() => {
      isOver = true
    })
    await Promise.all(traffic)
  })

/** Writes a session in eu, while us drops that write and its repair. Returns a function that allows the repair. */
const diverge = async ({ eu, us }: Regions<Name>, { id, handle }: World['idle']) => {
  const { intake } = us.runtime
  const applyItems = intake.applyItems.bind(intake)
  intake.applyItems = (received) =>
    applyItems({ ...received, items: received.items.filter((item) => decodeItem(item).key !== handle) })
  const refusal = vi.spyOn(intake, 'mergeRecords').mockResolvedValue(0)
  await eu.update(id, { isEdited: true }, { write: 'all' })
  return () => refusal.mockRestore()
}

it('`sojourn verify --with-peers` goes on after its wait while its rounds prove ranges', () =>
  withRegions(['eu', 'us'], { seed: 1 }, async (regions) => {
    await regions.settled()
    const { eu } = regions
    expect(await comparePeer(shardsOf(eu), 'us', { waitMs: 0, clock: eu.runtime.clock })).toBe('same')
  }))

describe('`sojourn verify --with-peers` under traffic', () => {
  it.each<[string, number, RegionsOptions<Name>]>([
    ['a small store', 500, {}],
    ['a store whose lists are truncated', 2_000, { limits: { targetFrameBytes: 8_000 } }],
    ['a large store', LARGE, {}],
  ])('passes in every region with %s, unless one record differs', (_, size, options) =>
    underTraffic(size, options, async ({ regions, idle, verify }) => {
      const results = await Promise.all(NAMES.map((name) => verify(name)))
      expect(results.flatMap(Object.values)).toEqual(Array(6).fill('same'))
      expect(regions.all.map((region) => region.status().totals.repaired.digest)).toEqual([0, 0, 0])

      await diverge(regions, idle)
      expect(await Promise.all(NAMES.map((name) => verify(name)))).toEqual([
        { eu: 'same', us: 'differs' },
        { ap: 'same', us: 'differs' },
        { ap: 'differs', eu: 'differs' },
      ])
    }),
  )

  it('passes if a record is repaired during the wait', () =>
    underTraffic(500, {}, async ({ regions, idle, verify, time }) => {
      void time.sleep(2_000).then(await diverge(regions, idle))
      expect(await verify('us', 20_000)).toEqual({ ap: 'same', eu: 'same' })
      expect((await regions.us.get(idle.id))?.data).toEqual({ isEdited: true })
    }))

  it('takes no silence for agreement', () =>
    underTraffic(500, {}, async ({ regions, verify }) => {
      const { digests } = regions.us.runtime
      vi.spyOn(digests, 'compareDigest').mockReturnValue(undefined)
      expect(await verify('eu')).toEqual({ ap: 'same', us: 'silent' })
    }))

  it('does not compare a peer that is relayed or down, and waits for its link', () =>
    underTraffic(500, {}, async ({ regions, verify }) => {
      await regions.cut('eu', 'us')
      expect(await verify('eu')).toEqual({ ap: 'same', us: 'relayed' })
      await regions.cut('ap', 'us')
      expect(await verify('eu')).toEqual({ ap: 'same', us: 'down' })
      regions.healAll()
      expect(await verify('eu', 30_000)).toEqual({ ap: 'same', us: 'same' })
    }))

  it('does not compare a peer whose link lags', () =>
    underTraffic(500, { links: { timeout: '3s' } }, async ({ regions, verify, network }) => {
      for (const from of ['ap', 'eu']) network.setWire(from, 'us', { ...DISTANT, bytesPerMs: 2 })
      await regions.until(() => regions.eu.status().links.us!.state === 'lagging', 'the link to lag')
      expect(await verify('eu')).toMatchObject({ us: 'lagging' })
    }))
})
