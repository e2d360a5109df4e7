/** A client keeps the order of calls across reconnects and shard moves. */
import { openProcessClient } from '@sojourn/client'
import { afterEach, describe, expect, it } from 'vitest'
import { Gate, Opened } from '#support/regions/serve.js'
import { until } from '#support/until.js'

const opened = new Opened()
afterEach(() => opened.close())

describe('the order of calls for one session', () => {
  it('calls for one session keep their order when they move to another server, even if the first is a retry', async () => {
    const gate = new Gate()
    const first = await opened.serve({ around: gate.around })
    const second = await opened.serve({ region: { region: 'us' } })
    for (const { replica } of [first, second]) await replica.create({ user: 'ada' }, { id: 'shared' })
    const client = await opened.connect({ urls: [first.url, second.url], whenUnavailable: 'wait' })
    gate.shut()
    const end = client.end('shared')
    await until(() => gate.held === 1, 'the end to be asked')
    first.proxy.cut()
    await until(() => client.status().region !== 'eu', 'the client to notice')
    const read = client.get('shared')
    gate.open()
    expect(await read).toBeUndefined()
    expect(await end).toBe(true)
  })

  it('calls for one session keep their order if it moves to another server while a write is in flight', async () => {
    const first = await opened.serve()
    const second = await opened.serve({ on: first.replica })
    const client = await opened.connect({ url: first.url })
    const { id } = await client.create({ n: 0 })
    const flow = first.proxy.spoil('there', { kind: 'stall' })
    const early = client.update(id, { n: 1 })
    first.listener.showOwners({ urls: [second.url], owners: [1] })
    await until(() => client.status().direct[0]?.isOpen, 'the new owner to be connected')
    const late = client.update(id, { n: 2 })
    // Answered after any earlier request on the same connection.
    await client.create({}, { id: 'another' })
    expect(second.listener.status().totals.requests).toBe(1)
    flow()
    await Promise.all([early, late])
    expect((await first.replica.get(id))!.data).toEqual({ n: 2 })
  })
})

it("[NET-16] a read does not overtake a write when another process of the region takes the owner's address", async () => {
  const gate = new Gate()
  const owner = await opened.serve({ around: gate.around, isForProcesses: true })
  const { id } = await owner.replica.create({ n: 0 })
  const client = opened.add(openProcessClient({ url: owner.url, whenUnavailable: 'wait', timeout: '30s' }))
  gate.shut()
  const answers = Promise.allSettled([client.update(id, { n: 1 }), client.get(id)])
  await until(() => gate.held === 2, 'both calls to arrive')
  owner.proxy.cut()
  await until(() => client.status().url === undefined, 'the client to notice')
  gate.open()
  await owner.restart()
  owner.proxy.heal()
  // The router retries both, in their order. The client itself could retry only the read.
  expect(await answers).toMatchObject([{ reason: { code: 'CONNECTION_LOST' } }, { reason: { code: 'UNAVAILABLE' } }])
})

it('[NET-16] calls that wait for a connection are not overtaken by a later update with a function', async () => {
  const { url, proxy } = await opened.serve()
  const client = await opened.connect({ url, whenUnavailable: 'wait' })
  const { id } = await client.create({ n: 0 })
  proxy.cut()
  await until(() => client.status().url === undefined, 'the client to notice')
  const answers = Promise.all([
    client.update(id, { n: 1 }),
    client.update<{ n: number }>(id, (data) => {
      data.n *= 10
    }),
    client.get(id),
  ])
  proxy.heal()
  expect((await answers).map((session) => session?.data)).toEqual([{ n: 1 }, { n: 10 }, { n: 10 }])
})

it('[NET-16] calls queued behind an update with a function run before a later endAll', async () => {
  const { url } = await opened.serve()
  const client = await opened.connect({ url })
  const { id } = await client.create({ n: 0 })
  const count = (data: { n: number }) => {
    data.n++
  }
  const answers = await Promise.all([
    client.update<{ n: number }>(id, count),
    client.get(id),
    client.update<{ n: number }>(id, count),
    client.get(id),
    client.endAll(),
    client.get(id),
  ])
  const shown = answers.map((answer) => (typeof answer === 'object' ? answer.data : answer))
  expect(shown).toEqual([{ n: 1 }, { n: 1 }, { n: 2 }, { n: 2 }, 1, undefined])
})
