/** Calls on one session that overlap at a quorum, through clients and the processes of a region. */
import type { AnyData, SessionApi } from '@sojourn/core/internal'
import type { FailoverCluster } from '@sojourn/sim'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { openQuorumApps, ROUND_TRIP_MS } from '#support/simulation/quorum-apps.js'

const READ = { read: 'majority' } as const
const WRITE = { write: 'majority' } as const

const open = async (level: 'local' | 'majority', transport?: 'socket' | 'fetch') => {
  const opened = await openQuorumApps(level, transport)
  onTestFinished(opened[Symbol.asyncDispose])
  return opened
}

const count = (data: AnyData) => void data.n++
const keep = () => {}
const refuse = () => expect.unreachable()

type Calls = (sessions: SessionApi, id: string, step: number) => Promise<unknown>[]

/** For each default level, the calls that an app makes again and again. */
const STREAMS: Record<'local' | 'majority', Record<string, Calls>> = {
  majority: {
    'increments and functions': (sessions, id) => [sessions.increment(id, '/views'), sessions.update(id, count)],
    'renewals and functions': (sessions, id) => [sessions.touch(id), sessions.update(id, count)],
    'renewals and idle functions': (sessions, id) => [sessions.touch(id), sessions.update(id, keep)],
    'idle functions': (sessions, id) => [sessions.update(id, keep)],
    'functions that throw': (sessions, id) => [sessions.update(id, refuse).catch(() => {})],
  },
  local: {
    'idle patches and local functions': (sessions, id) => [
      sessions.update(id, { gone: null }, WRITE),
      sessions.update(id, count),
    ],
    'repeated patches and local functions': (sessions, id, step) => [
      sessions.update(id, { step, gone: null }, WRITE),
      sessions.update(id, { step }, WRITE),
      sessions.update(id, count),
    ],
    'functions with read': (sessions, id) => [sessions.update(id, count, READ)],
    'patches and functions with read': (sessions, id) => [
      sessions.update(id, { gone: null }, { ...READ, ...WRITE }),
      sessions.update(id, count, READ),
    ],
  },
}

describe.each(['majority', 'local'] as const)('with the default level %s', (level) => {
  it.each([
    [['client']],
    [['worker']],
    [['client', 'worker', 'owner']],
    [['client', 'second client', 'worker', 'second worker']],
    [['second client', 'client', 'owner']],
  ] as const)('the waits of overlapping calls do not add up: %j', async (senders) => {
    const { cluster, apps } = await open(level)
    for (const [name, calls] of Object.entries(STREAMS[level])) {
      const { id } = await apps.owner.create({ n: 0 }, { write: 'all' })
      const answers = []
      for (let step = 0; step < 30; step++) {
        answers.push(Promise.allSettled(senders.flatMap((sender) => calls(apps[sender], id, step))))
        await cluster.after(ROUND_TRIP_MS / 4)
      }
      const lastCallAt = cluster.time.now
      const failures = (await Promise.all(answers)).flat().filter(({ status }) => status === 'rejected')
      expect.soft(failures.slice(0, 1), name).toEqual([])
      expect.soft(cluster.time.now - lastCallAt, name).toBeLessThan(5 * ROUND_TRIP_MS)
    }
  })

  it.each(['client', 'worker'] as const)(
    'in a partition, the logout of a %s is stored behind its updates',
    async (sender) => {
      const { cluster, apps, us } = await open(level)
      const streams = Object.entries(STREAMS[level])
      const sessions = await Promise.all(streams.map(() => apps[sender].create({ n: 0 }, { write: 'all' })))
      for (const other of ['us-1', 'ap-1']) cluster.network.block('eu-1', other)
      const logouts = streams.map(async ([name, calls], index) => {
        const { id } = sessions[index]!
        for (let step = 0; step < 8; step++) void Promise.allSettled(calls(apps[sender], id, step))
        const startedAt = cluster.time.now
        await expect.soft(apps[sender].end(id, WRITE), name).rejects.toMatchObject({ code: 'QUORUM_UNMET' })
        expect.soft(cluster.time.now - startedAt, name).toBeLessThan(4_000)
      })
      await Promise.all(logouts)
      for (const other of ['us-1', 'ap-1']) cluster.network.unblock('eu-1', other)
      await cluster.after(15_000)
      expect(await us.count()).toBe(0)
    },
  )
})

it.each(['owner', 'worker'] as const)(
  "a fetch client's function is not starved while the %s keeps changing its field",
  async (sender) => {
    const { cluster, apps } = await open('majority', 'fetch')
    const { id } = await apps.owner.create({ n: 0 }, { write: 'all' })
    const increments: Promise<unknown>[] = []
    const keepBusy = async () => {
      for (let step = 0; step < 40; step++) {
        increments.push(apps[sender].increment(id, '/n'))
        await cluster.after(ROUND_TRIP_MS / 3)
      }
    }
    const busy = keepBusy()
    await cluster.after(2 * ROUND_TRIP_MS)
    const startedAt = cluster.time.now
    await Promise.all([apps.client.update(id, count), apps['second client'].update(id, count)])
    expect(cluster.time.now - startedAt).toBeLessThan(5 * ROUND_TRIP_MS)
    await busy
    await Promise.all(increments)
    expect((await apps.owner.get(id))?.data).toEqual({ n: 42 })
  },
)

it('the functions of two fetch clients do not pile up in a busy session', async () => {
  const { cluster, apps } = await open('majority', 'fetch')
  const { id } = await apps.owner.create({ n: 0 }, { write: 'all' })
  const durations: Promise<number>[] = []
  const keepBusy = async (sessions: SessionApi, gapMs: number) => {
    for (let step = 0; step < 60; step++) {
      const startedAt = cluster.time.now
      const updated = sessions.get(id).then(() => sessions.update(id, count))
      durations.push(updated.then(() => cluster.time.now - startedAt))
      // Uneven gaps, so that the clients do not fall into step.
      await cluster.after(gapMs / 2 + ((step * 37) % gapMs))
    }
  }
  await Promise.all([keepBusy(apps.client, 60), keepBusy(apps['second client'], 70)])
  expect(Math.max(...(await Promise.all(durations)))).toBeLessThan(4 * ROUND_TRIP_MS)
  expect((await apps.owner.get(id))?.data).toEqual({ n: 120 })
})

it('a read over fetch waits for the changes of its own request, and for no others', async () => {
  const { cluster, apps } = await open('majority', 'fetch')
  const { id } = await apps.client.create({ n: 0 }, { write: 'all' })
  const read = async () => (await apps.client.get(id, { read: 'local' }))?.data.n
  const firstRequest = Promise.all([read(), apps.client.increment(id, '/n').then(() => {}), read()])
  await cluster.after(ROUND_TRIP_MS / 4)
  expect(await read()).toBe(0)
  expect(await firstRequest).toEqual([0, undefined, 1])
})

it('writes over fetch keep the order of their arrival', async () => {
  const { cluster, apps } = await open('majority', 'fetch')
  const { id } = await apps.client.create({ n: 0 }, { write: 'all' })
  const incremented = apps.client.increment(id, '/n')
  await cluster.after(ROUND_TRIP_MS / 4)
  await Promise.all([apps.client.update(id, { n: 10 }, { write: 'local' }), incremented])
  expect((await apps.client.get(id))?.data).toEqual({ n: 10 })
})

it("[NET-16] a client's read overtakes none of its own changes", async () => {
  const { apps } = await open('majority')
  const { client } = apps
  const { id, handle } = await apps.owner.create({ n: 0 }, { write: 'all' })
  for (const change of [
    () => client.update(id, { n: 1 }),
    () => client.updateHandle(handle, { n: 2 }),
    () => client.replace(id, { n: 3 }),
    () => client.increment(id, '/n'),
    () => client.touch(id, { idleTimeout: '2h' }),
  ]) {
    const [, read] = await Promise.all([change(), client.get(id, { read: 'local' })])
    expect(read?.written).toBe((await apps.owner.get(id))?.written)
  }
})

/** Returns the number of round trips that a call takes: one for its prior read, if it makes one, and one for its write. */
const roundTripsOf = async (cluster: FailoverCluster, call: Promise<unknown>): Promise<number> => {
  const startedAt = cluster.time.now
  await call
  return Math.floor((cluster.time.now - startedAt) / ROUND_TRIP_MS)
}

it('a function does not use an earlier read that has served the update before it', async () => {
  const { cluster, apps } = await open('majority')
  const { id } = await apps.owner.create({ n: 0 }, { write: 'all' })
  const { network, app } = cluster
  // The client remembers its reads for each `write` option, so only the server knows that the second can use the first's.
  // The second delays its own answers, so that the next update is sent only after it has succeeded.
  const earlier = [
    apps.client.update(id, count, WRITE),
    apps.client.update(id, () => network.block('eu-1', app.machine)),
  ]
  await cluster.after(ROUND_TRIP_MS / 2)
  const updated = apps.client.update(id, count)
  await cluster.after(2 * ROUND_TRIP_MS)
  network.unblock('eu-1', app.machine)
  expect(await roundTripsOf(cluster, updated)).toBe(2)
  await Promise.all(earlier)
})

it("an update inside another session's function does not use a read from before that function ran", async () => {
  const { cluster, apps } = await open('majority')
  const create = () => apps.owner.create({ n: 0 }, { write: 'all' })
  const [outer, inner] = [await create(), await create()]
  // With a cache entry, the inner update sends its write at once.
  const client = await cluster.connect('caching', { nearCache: true })
  await client.get(inner.id, { read: 'local' })
  cluster.network.block(cluster.app.machine, 'eu-1')
  let innerRoundTrips: Promise<number> | undefined
  const updated = client.update(outer.id, () => {
    innerRoundTrips ??= roundTripsOf(cluster, client.update(inner.id, count))
  })
  await cluster.after(ROUND_TRIP_MS / 2)
  await apps.owner.update(inner.id, refuse).catch(() => {})
  cluster.network.unblock(cluster.app.machine, 'eu-1')
  await updated
  expect(client.status().nearCache?.hits).toBe(1)
  expect(await innerRoundTrips).toBe(2)
})

describe.each([
  ['owner', 'socket'],
  ['worker', 'socket'],
  ['client', 'socket'],
  ['client', 'fetch'],
] as const)('%s (%s)', (sender, transport) => {
  it('an update with `read` sees the regions that it asks, and writes nothing without them', async () => {
    const { cluster, apps, us } = await open('local', transport)
    const sessions = apps[sender]
    const { id } = await sessions.create({ n: 0 }, { write: 'all' })
    for (const n of [10, 20]) {
      await us.update(id, { n })
      expect((await sessions.update(id, count, { read: 'all', write: 'all' })).data).toEqual({ n: n + 1 })
    }
    await us.update(id, { n: 30 })
    const patch = { n: 21 }
    const options = { read: 3, write: 1 }
    const patching = sessions.update(id, patch, options)
    patch.n = options.write = 99
    await patching
    expect((await us.get(id, { read: 'all' }))?.data).toEqual({ n: 21 })
    await expect(sessions.update(id, count, { read: 4 })).rejects.toMatchObject({ code: 'INVALID_OPTION' })
    await expect(sessions.update('unknown', count, READ)).rejects.toMatchObject({ code: 'SESSION_NOT_FOUND' })

    cluster.partition()
    const edit = vi.fn(count)
    for (const update of [edit, { n: 0 }])
      await expect(sessions.update(id, update, READ)).rejects.toMatchObject({
        code: 'QUORUM_UNMET',
        mayHaveApplied: false,
      })
    expect(edit).not.toHaveBeenCalled()
    expect((await sessions.update(id, { a: 1 }, { read: 'local' })).data).toEqual({ n: 21, a: 1 })
  })

  if (transport === 'socket')
    it('[NET-16] updates with `read` keep their places', async () => {
      const sessions = (await open('local')).apps[sender]
      const { id } = await sessions.create({ n: 0 })
      await sessions.get(id)
      const calls = [
        sessions.update(id, { n: 1 }, READ),
        sessions.increment(id, '/n'),
        sessions.update(id, count, READ),
        sessions.get(id),
      ]
      expect((await Promise.all(calls)).map((session) => session?.data.n)).toEqual([1, 2, 3, 3])
    })
})
