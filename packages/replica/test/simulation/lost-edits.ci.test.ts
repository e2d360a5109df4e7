/** Tests how a region reports edits that are lost to concurrent writes. */
import { join } from 'node:path'
import { openRegion, type Region } from '@sojourn/region'
import { joinStatuses } from '@sojourn/region/admin'
import type { Replica, ReplicaEvents } from '@sojourn/replica'
import { afterEach, expect, it, vi } from 'vitest'
import { closeOpened, open, temporary } from '#support/regions/replica.js'
import { openRegions } from '#support/simulation/virtual-regions.js'
import { until } from '#support/until.js'

afterEach(closeOpened)
afterEach(() => vi.restoreAllMocks())

const recordConflicts = (emitter: Replica | Region) => {
  const emitted: ReplicaEvents['conflict'][0][] = []
  emitter.on('conflict', (event) => emitted.push(event))
  return emitted
}

const nested = ([key, ...keys]: readonly string[], value: string): object => ({
  [key!]: keys.length > 0 ? nested(keys, value) : value,
})

/** Simulates two requests that read the same session and then set the same field. */
const overlap = async (sessions: Pick<Replica, 'create' | 'replace'>, ...keys: string[]): Promise<string> => {
  const { id, handle, data: base } = await sessions.create(nested(keys, 'first value'))
  for (const value of ['lost value', 'last value']) await sessions.replace(id, nested(keys, value), { base })
  return handle
}

it('a region counts an edit lost to a concurrent write, and emits its pointer without the value', async () => {
  const replica = await open()
  const emitted = recordConflicts(replica)
  const { id } = await replica.create({ step: 'a' })
  await replica.update(id, { step: 'b' })
  const key = await overlap(replica, 'wizard', 'step')
  await until(() => emitted.length > 0, 'the event')
  expect(emitted).toEqual([
    { handle: key, origin: 'local', pointer: '/wizard/step', kind: 'overwritten', option: 'lock' },
  ])
  expect(replica.status()).toMatchObject({ conflicts: { '/wizard/step': 1 }, totals: { conflicts: 1 } })
})

it('a conflict between regions names the other region, and is not counted again after a restart', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const emitted = recordConflicts(regions.eu)
  const { id, handle } = await regions.eu.create({ theme: 'none' }, { write: 'all' })
  await regions.cutAll()
  for (const replica of regions.all) await replica.update(id, { theme: replica.region })
  regions.healAll()
  await regions.settled()
  await until(() => emitted.length > 0, 'the event')
  expect(emitted).toEqual([{ handle, origin: 'us', pointer: '/theme', kind: 'overwritten' }])
  await regions.reopen('eu')
  await regions.settled()
  expect(regions.eu.status().totals.conflicts).toBe(0)
})

it('a region with several processes and shards emits each conflict once, and sums them in its status', async () => {
  const options = { region: 'eu', location: join(await temporary(), 'eu'), shards: 4 }
  await using first = await openRegion(options)
  await using second = await openRegion(options)
  const emitted = [recordConflicts(first), recordConflicts(second)]
  await until(() => first.refresh().then(() => second.replicas.size === 2), 'half of the shards to move')
  const keys = await Promise.all(Array.from({ length: 12 }, () => overlap(second, 'step')))
  await until(() => emitted.flat().length >= keys.length, 'the events')
  expect(emitted.flatMap((events) => events.map(({ handle: key }) => key)).sort()).toEqual(keys.sort())
  const statuses = [first, second].flatMap(({ replicas }) => [...replicas.values()].map((each) => each.status()))
  expect(joinStatuses('eu', statuses)).toMatchObject({ conflicts: { '/step': 12 }, totals: { conflicts: 12 } })
})

it.each([
  [['friends', 'ada@example.org', 'note'], '/friends/*/note'],
  [['tokens', '5f2b9c0e7a1d4e33'], '/tokens/*'],
  [['orders', '1234', 'address2'], '/orders/*/address2'],
  [['seen', 'Ada Lovelace'], '/seen/*'],
  [['seen', 'a/b'], '/seen/*'],
  [['x'.repeat(25)], '/*'],
  [['kQZxbTRwpLMnvcYHdsAAeruiOPfghJKl'], '/*'],
  [['isTwoFactorAuthenticationPending'], '/isTwoFactorAuthenticationPending'],
  [['oauth2:accounts.example.org', 'state'], '/oauth2:*/state'],
  [['state:5f2b9c0e7a1d4e33'], '/state:*'],
  [['cart:ada'], '/cart:*'],
  [['ada.lovelace'], '/*'],
  [['a', 'b', 'c', 'd', 'e'], '/a/b/c/d'],
])(
  "a conflict's pointer hides keys that may be personal data, and has a limited depth: %j gives %s",
  async (keys, pointer) => {
    const replica = await open()
    const emitted = recordConflicts(replica)
    await overlap(replica, ...keys)
    expect((await until(() => emitted[0], 'the event')).pointer).toBe(pointer)
    expect(replica.status().conflicts).toEqual({ [pointer]: 1 })
  },
)

it('the status keeps only the most frequent conflict pointers, and a process warns about at most 20', async () => {
  // Other tests of this process have used up its warnings.
  vi.resetModules()
  const { openReplica } = await import('@sojourn/replica')
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  await using replica = await openReplica({ region: 'eu', location: ':memory:', limits: { maxConflictPointers: 3 } })
  for (let index = 0; index < 30; index++)
    for (const key of ['often', 'often', `rare${index}`]) await overlap(replica, key)
  await until(() => replica.status().totals.conflicts === 90, 'the counts')
  expect(replica.status().conflicts).toEqual({ '/often': 60, '/rare28': 1, '/rare29': 1 })
  const texts = warning.mock.calls.map(([text]) => String(text))
  expect(new Set(texts).size).toBe(20)
  expect(texts).toHaveLength(20)
  expect(texts[0]).toMatch(/field \/often was lost.*`lock`/)
  expect(texts.join()).not.toContain(' value')
})

it.each(['merge', 'atomic'])('the warning recommends `merge` for no object that is in `%s`', async (option) => {
  vi.resetModules()
  const { openReplica } = await import('@sojourn/replica')
  const warning = vi.spyOn(process, 'emitWarning').mockImplementation(() => {})
  await using replica = await openReplica({ region: 'eu', location: ':memory:', session: { [option]: ['/cart'] } })
  const { id, data: base } = await replica.create({ cart: 0, wishes: 0, others: 0 })
  await replica.update(id, { cart: 1, wishes: 1, others: 1 })
  await replica.replace(id, { cart: { n: 2 }, wishes: { n: 2 }, others: { n: 2 } }, { base, [option]: ['/wishes'] })
  await until(() => replica.status().totals.conflicts === 3, 'the counts')
  expect(warning.mock.calls.map(([text]) => String(text).includes('declare merge'))).toEqual([false, false, true])
})
