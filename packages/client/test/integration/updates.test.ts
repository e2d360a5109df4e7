/** An update with a function loses no other write, and keeps its place among the client's calls. */
import { connect } from '@sojourn/client'
import { asUncertain, SessionCalls } from '@sojourn/core/internal'
import { afterEach, describe, expect, it, vi } from 'vitest'
import { openRegions } from '#support/regions/region.js'
import { Opened, type ServeOptions } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

type Counted = { n: number }

const open = async (protocol: string, options?: ServeOptions) => {
  const { url, replica } = await opened.serve(options)
  const connectClient = async (timeout = 600_000) =>
    opened.add(await connect({ url: url.replace('ws', protocol), timeout }))
  const { id } = await replica.create({ n: 0 })
  /** Doubles the number. During its first run, somebody else sets the number to 1. */
  const double = vi.fn((data: Counted): void => {
    if (double.mock.calls.length === 1) void replica.update(id, { n: 1 })
    data.n *= 2
  })
  return { url, replica, id, double, connectClient, client: await connectClient() }
}

describe.each(['ws', 'http'])('over %s', (protocol) => {
  it('[NET-22] overlapping updates of two clients all count', async () => {
    const { replica, id, client, connectClient } = await open(protocol)
    const updates = [client, await connectClient()].flatMap((each) =>
      Array.from({ length: 20 }, () => each.update<Counted>(id, (data) => void data.n++)),
    )
    await Promise.all(updates)
    expect((await replica.get(id))!.data).toEqual({ n: 40 })
  })

  it('[NET-16] the updates of one tick keep their order, and do not make each other run again', async () => {
    const { id, client, double } = await open(protocol)
    const addOne = vi.fn((data: Counted) => void data.n++)
    const sessions = await Promise.all([double, addOne, addOne].map((edit) => client.update<Counted>(id, edit)))
    expect(sessions.map(({ data }) => data.n)).toEqual([2, 3, 4])
    expect(addOne).toHaveBeenCalledTimes(2)
  })

  it('[NET-2] an update whose session changes during every run fails at its timeout', async () => {
    const { replica, id, connectClient } = await open(protocol)
    const update = (await connectClient(100)).update(id, (data) => {
      void replica.increment(id, '/n')
      data.isDone = true
    })
    await expect(update).rejects.toMatchObject({ code: 'TIMEOUT' })
    expect((await replica.get(id))!.data).not.toHaveProperty('isDone')
  })

  it('[NET-22] the function also runs again after its server has repeated the write at the next owner', async () => {
    const around: ServeOptions['around'] = (replica) => {
      const afterRetry = new SessionCalls((call) =>
        (call.on(replica) as Promise<unknown>).catch((error) => Promise.reject(asUncertain(error))),
      )
      return Object.assign(afterRetry, { lifetimes: () => replica.lifetimes() })
    }
    const { id, client, double } = await open(protocol, { around })
    expect((await client.update<Counted>(id, double)).data).toEqual({ n: 2 })
  })

  it('[UPGRADE-1] with an older server, the function runs once', async () => {
    const { id, client, double } = await open(protocol, { maxVersion: 16 })
    await client.update<Counted>(id, double)
    expect(double).toHaveBeenCalledTimes(1)
  })
})

it('[NET-18] endAll does not overtake an update that runs again', async () => {
  const { id, client, double } = await open('ws')
  expect(await Promise.all([client.update<Counted>(id, double), client.endAll()])).toMatchObject([
    { data: { n: 2 } },
    1,
  ])
})

it('[NET-16] a later call waits until a quorum update has committed, but not for its quorum', async () => {
  await using regions = await openRegions(['eu', 'us'])
  const { id, client, double } = await open('ws', { on: regions.eu })
  await client.touch(id, { write: 'all' })
  regions.stall('eu', 'us')
  const update = client.update<Counted>(id, double, { write: 'all', timeout: '1m' })
  expect((await client.increment(id, '/n')).data).toEqual({ n: 3 })
  regions.flow('eu', 'us')
  expect((await update).data).toEqual({ n: 2 })
})

it('[LIVE-13] the calls behind one update leave room for other sessions', async () => {
  const { url, id } = await open('ws')
  const client = await opened.connect({ url, limits: { maxInFlight: 9 } })
  const calls = [
    client.update(id, () => ({ n: 1 })),
    ...Array.from({ length: 10 }, () => client.get(id)),
    client.create({}),
  ]
  const outcomes = Promise.all(
    calls.map((call) =>
      call.then(
        () => 'ok',
        ({ code }) => code,
      ),
    ),
  )
  expect(await outcomes).toEqual([...Array(5).fill('ok'), ...Array(6).fill('OVERLOADED'), 'ok'])
})
