/** Writes and requests that reach a region before the previous write has, and the round trips that they take. */
import type { AnyData, SessionApi } from '@sojourn/core'
import { sessionHandler } from 'sojourn/fetch'
import { describe, expect, it, vi } from 'vitest'
import { type ClusterPlan, openSlowCluster, WAYS } from '#support/simulation/slow-cluster.js'

const LOCAL = { distancesMs: [10, 10], read: 'local', write: 'local' } as const
const ROUND_TRIP_MS = 40
/** The third region is far away, so a majority leaves it out. */
const MAJORITY = { distancesMs: [1, 1, 20], read: 'majority', write: 'majority' } as const

/** Runs a request that assigns fields. Returns its status, and the id that the browser has afterwards. */
const assign = async (sessions: SessionApi, id: string, fields: object) => {
  const options = { sessions, cookie: {}, signed: false, subject: (data: AnyData) => data.user }
  const { status, headers } = await sessionHandler(options, (_, session) => {
    Object.assign(session, fields)
    return new Response()
  })(new Request('https://shop.test/', { headers: id ? { cookie: `__Host-sid=${id}` } : {} }))
  return { status, id: /=([\w-]{22}\.[\w-]{22})/.exec(headers.get('set-cookie') ?? '')?.[1] ?? id }
}

const spend = (data: AnyData) => {
  if (data.credit === 0) throw new Error('no credit')
  data.credit--
}

describe.each(WAYS)('%s', (way) => {
  it('a local write finds a session that another region has just created', async () => {
    await using cluster = await openSlowCluster({ ...LOCAL, way })
    const [eu, us] = cluster.apps as [SessionApi, SessionApi]
    const writes = [
      (id: string) => us.update(id, spend),
      (id: string) => us.increment(id, '/credit'),
      (id: string) => us.touch(id),
      (id: string) => us.rotate(id),
      (id: string) => us.elevate(id, { subject: 'bob' }),
      (id: string) => us.endOthers(id),
    ]
    for (const write of writes)
      expect(await write((await eu.create({ credit: 1 }, { subject: 'ada' })).id)).toBeDefined()
    expect(await us.rotate((await eu.create({}, { id: 'chosen' })).id)).toBeDefined()
    await expect(us.update('unknown', spend)).rejects.toMatchObject({ code: 'SESSION_NOT_FOUND' })
  })

  it('[QUO-10] an update fails only if its function throws on the latest data', async () => {
    await using cluster = await openSlowCluster({ ...MAJORITY, way })
    const [eu, , ap] = cluster.apps as [SessionApi, SessionApi, SessionApi]
    const { id } = await eu.create({ credit: 0 }, { write: 'all' })
    await eu.increment(id, '/credit')
    expect((await ap.update(id, spend)).data).toEqual({ credit: 0 })
    await expect(ap.update(id, spend)).rejects.toThrow('no credit')
  })

  it("[QUO-10] an app's second update sees a write that another region has made since its first", async () => {
    await using cluster = await openSlowCluster({ ...MAJORITY, way })
    const [eu, , ap] = cluster.apps as [SessionApi, SessionApi, SessionApi]
    const { id } = await eu.create({ credit: 2 }, { write: 'all' })
    await ap.update(id, spend)
    await eu.update(id, { credit: 10 })
    expect((await ap.update(id, spend)).data).toEqual({ credit: 9 })
  })
})

describe.each(['embedded', 'socket', 'fetch'] as const)('%s', (way) => {
  it.each<[ClusterPlan['read'], ClusterPlan['write'], number[]]>([
    ['local', 'local', [0, 0, 0, 0]],
    ['all', 'local', [0, 1, 1, 0]],
    ['local', 'all', [1, 1, 2, 1]],
    ['all', 'all', [2, 2, 3, 1]],
  ])(
    '[QUO-10] with reads at %s and writes at %s, an update, a request and two kinds of login take %j round trips',
    async (read, write, expected) => {
      await using cluster = await openSlowCluster({ ...LOCAL, read, write, way })
      const eu = cluster.apps[0]!
      const { id } = await eu.create({ credit: 1 }, { write: 'all' })
      const roundTripsOf = async (call: () => Promise<unknown>) => {
        const startedAt = cluster.now()
        await call()
        return Math.round((cluster.now() - startedAt) / ROUND_TRIP_MS)
      }
      expect([
        await roundTripsOf(() => eu.update(id, spend)),
        await roundTripsOf(() => assign(eu, id, { theme: 'dark' })),
        await roundTripsOf(() => assign(eu, id, { user: 'ada' })),
        await roundTripsOf(() => assign(eu, '', { user: 'bob' })),
      ]).toEqual(expected)
    },
  )

  it('a login that misses the default write quorum is stored whole, and its cookie is sent', async () => {
    await using cluster = await openSlowCluster({ ...LOCAL, write: 'all', way })
    const eu = cluster.apps[0]!
    const visitor = await eu.create({ cart: ['tea'] })
    await cluster.cutAll()
    const { status, id } = await assign(eu, visitor.id, { user: 'ada' })
    expect([status, (await eu.get(id))?.data]).toEqual([503, { cart: ['tea'], user: 'ada' }])
  })
})

it('[NET-16] an update that reads again keeps its place before later calls', async () => {
  await using cluster = await openSlowCluster({ ...LOCAL, way: 'socket' })
  const [eu, us] = cluster.apps as [SessionApi, SessionApi]
  const { id } = await eu.create({ credit: 1 })
  const sessions = await Promise.all([us.update(id, spend), us.update(id, { credit: 5 })])
  expect(sessions.map(({ data }) => data.credit)).toEqual([0, 5])
})

it('updates whose functions throw do not read from a quorum while a logout waits behind them', async () => {
  await using cluster = await openSlowCluster({ ...LOCAL, read: 'all', write: 'all', way: 'socket' })
  const eu = cluster.apps[0]!
  const { id } = await eu.create({ credit: 0 })
  const startedAt = cluster.now()
  const updates = Array.from({ length: 5 }, () => expect(eu.update(id, spend)).rejects.toThrow('no credit'))
  await Promise.all([...updates, eu.end(id, { write: 'local' })])
  expect(cluster.now() - startedAt).toBeLessThan(3 * ROUND_TRIP_MS)
})

describe('behind one address for all regions', () => {
  it('a login keeps its data', async () => {
    await using cluster = await openSlowCluster({ ...LOCAL, way: 'balancer' })
    const sessions = cluster.apps[0]!
    const visitor = await sessions.create({ cart: ['tea'] }, { write: 'all' })
    const { id } = await assign(sessions, visitor.id, { user: 'ada' })
    expect((await sessions.get(id, { read: 'all' }))?.data).toEqual({ cart: ['tea'], user: 'ada' })
  })

  it('the function of an update runs once if nobody else writes', async () => {
    await using cluster = await openSlowCluster({ ...LOCAL, way: 'balancer' })
    const sessions = cluster.apps[0]!
    const data = { z: { y: new Date(1), 2: -0 }, bytes: new Uint8Array(2), none: [], cart: [{ tags: ['a'] }] }
    const { id } = await sessions.create(data, { write: 'all' })
    const edit = vi.fn((draft: AnyData) => void draft.cart.push({ tags: [] }))
    for (const runs of [1, 2]) {
      await sessions.update(id, edit, { write: 'all' })
      expect(edit).toHaveBeenCalledTimes(runs)
    }
  })
})
