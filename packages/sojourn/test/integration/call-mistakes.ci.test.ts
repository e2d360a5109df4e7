/** Calls that cannot do what the app meant, through each object that an app can get. */
import { EventEmitter } from 'node:events'
import { promisify } from 'node:util'
import { connect } from '@sojourn/client'
import type { AnyData } from '@sojourn/core'
import { CALLS } from '@sojourn/core/internal'
import { listenForClients } from '@sojourn/gateway'
import { SojournStore } from '@sojourn/middleware/express'
import { openRegion } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { describe, expect, it, onTestFinished, vi } from 'vitest'

const OPTIONS = { region: 'eu', location: ':memory:', subjectKey: 'names the users of this test' }

const closing = <T extends { close(): unknown }>(opened: T): T => {
  onTestFinished(async () => void (await opened.close()))
  return opened
}
const replicaOf = async (options = {}): Promise<AnyData> => closing(await openReplica({ ...OPTIONS, ...options }))
const regionOf = async (options = {}): Promise<AnyData> => closing(await openRegion({ ...OPTIONS, ...options }))
const clientOver = (protocol: string) => async (): Promise<AnyData> => {
  const tokens = { check: () => ({ name: 'anybody', scope: 'admin' }) as const }
  const replica = await replicaOf()
  // Without its wrappers, the replica checks nothing, so every refusal is the client's.
  for (const name of Object.keys(CALLS)) delete replica[name]
  const { address } = closing(await listenForClients({ replica, tokens, listen: { port: 0 } }))
  return closing(await connect({ url: `${protocol}://127.0.0.1:${address.port}`, timeout: '60s' }))
}

const finish = async (result: AnyData) => {
  if (result?.[Symbol.asyncIterator]) for await (const _ of result);
  else await result
}

describe.each([
  ['a replica', replicaOf],
  ['a region', regionOf],
  ['a WebSocket client', clientOver('ws')],
  ['a fetch client', clientOver('http')],
])('%s', (_, open) => {
  it('refuses a surplus, missing or mistaken argument of each call', async () => {
    const sessions = await open()
    for (const { name, parameters, options } of Object.values(CALLS).filter(
      (call) => call.name !== 'turn' && !call.standsFor,
    )) {
      const call = async (change: (args: unknown[]) => unknown[]) => {
        const { id, handle } = await sessions.create({}, { subject: 'ada' })
        const values = { id, handle, subject: 'ada', data: {}, patch: {}, next: {}, changes: {}, path: '/n', by: 1 }
        const last = options.rules.size > 0 ? [name === 'elevate' ? { subject: 'ada' } : {}] : []
        await finish(sessions[name](...change([...parameters.map((parameter) => values[parameter]), ...last])))
      }
      await call((args) => [...args, {}, undefined])
      await expect(call((args) => [...args, { limit: 1 }])).rejects.toThrow(new RegExp(`${name}\\(.*takes no argument`))
      for (const [at, parameter] of parameters.entries())
        for (const wrong of parameter === 'by' ? [[]] : [[], undefined])
          await expect(
            call((args) => args.with(at, wrong)),
            `${name} ${parameter}`,
          ).rejects.toThrow(/^INVALID_/)
    }
  })

  it('accepts the arguments that a callback gets, but no filter', async () => {
    const sessions = await open()
    const { handle } = await sessions.create({})
    expect(await Promise.all([handle].map(sessions.isLive, sessions))).toEqual([true])
    expect(await Promise.all(Array.from([handle], sessions.isLive.bind(sessions)))).toEqual([true])
    await expect(sessions.count.bind(sessions)({ subject: 'ada' })).rejects.toThrow('sessionsOf(subject)')
    new EventEmitter().on('SIGTERM', sessions.close.bind(sessions)).emit('SIGTERM', 'SIGTERM', 15)
    await expect(sessions.count()).rejects.toThrow(/CLOSED/)
  })

  it('closes with any argument, and then fails if that was a callback', async () => {
    const [first, second] = [await open(), await open()]
    await first.close('SIGTERM', 15)
    await expect(second.close(() => {})).rejects.toThrow('Await its promise')
    for (const sessions of [first, second]) await expect(sessions.count()).rejects.toThrow(/CLOSED/)
  })

  it('refuses to end a handle in place of an id, but not an id that looks like one', async () => {
    const sessions = await open()
    const { id, handle } = await sessions.create({}, { id: 'a'.repeat(32) })
    await expect(sessions.end(handle)).rejects.toThrow('call endHandle')
    expect([await sessions.get(handle), await sessions.end(id), await sessions.end(id)]).toEqual([
      undefined,
      true,
      false,
    ])
  })

  it('refuses an id in place of a subject, but logs out a user whose name looks like one', async () => {
    const sessions = await open()
    const { id } = await sessions.create({})
    const { handle } = await sessions.create({}, { subject: id })
    await expect(finish(sessions.sessionsOf(id))).rejects.toThrow('got the id of a session')
    await expect(sessions.endSubject(id)).rejects.toThrow('got the id of a session')
    expect(await sessions.isLive(handle)).toBe(false)
    await sessions.end(id)
    await sessions.endSubject(id)
  })
})

describe.each([
  ['a replica', replicaOf],
  ['a region', regionOf],
])('%s', (_, open) => {
  it('refuses the arguments that its other methods would ignore, and shows no id', async () => {
    const sessions = await open()
    const { id } = await sessions.create({})
    for (const [name, argument] of Object.entries({ isolate: 'us', rejoin: 'us', status: id, removePeer: undefined })) {
      expect(() => sessions[name](argument)).toThrow(`${name}(`)
      expect(() => sessions[name](argument)).not.toThrow(id)
    }
  })

  it.each([
    [{ ttl: 60 }, 'Did you mean session.idleTimeout?'],
    [{ session: { ttl: 60 } }, 'Did you mean session.idleTimeout?'],
    [{ port: 0 }, 'Did you mean listen.port?'],
    [{ session: { counters: ['/n'] } }, 'Call increment(id, path)'],
  ])('answers the options %j with: %s', (options, advice) => expect(open(options)).rejects.toThrow(advice))
})

it('a region refuses an id for inspect, and a second argument for replicated', async () => {
  const region = await regionOf()
  const { id, handle } = await region.create({}, { id: 'chosen' })
  await Promise.all([region.inspect(handle), region.replicated({ timeout: '60s' })])
  await expect(region.inspect(id)).rejects.toThrow('inspect(handle)')
  await expect(region.replicated({ timeout: '60s' }, 'us')).rejects.toThrow('replicated(options)')
})

it('digest and versions cover all records by default', async () => {
  const replica = await replicaOf()
  const empty = await replica.digest()
  const { handle } = await replica.create({}, { id: 'a' })
  const digest = await replica.digest()
  expect([empty.records, digest.records, await replica.versions()]).toMatchObject([0, 1, [{ key: handle }]])
  expect(await replica.digest(Number.parseInt(handle.slice(0, 2), 16))).toEqual(digest)
  await expect(replica.digest(256)).rejects.toThrow('`slice`')
  await expect(replica.digest(0, 'today')).rejects.toThrow('`asOf`')
})

it("SojournStore refuses a filter and a misplaced callback, but not koa-session's arguments", async () => {
  const store: AnyData = new SojournStore({ sessions: await replicaOf() })
  await store.set('a', {}, 600_000, { ctx: {} })
  await store.get('a', 600_000, { ctx: {} })
  await Promise.all(['a'].map(store.destroy, store))
  await store.set('b', {})
  await expect(store.clear({ user: 'ada' })).rejects.toThrow('covers all')
  await expect(promisify(store.clear.bind(store))({ user: 'ada' })).rejects.toThrow('covers all')
  await expect(promisify(store.set.bind(store))('c', {}, 600_000)).rejects.toThrow('one place earlier')
  expect(await store.length()).toBe(1)
})

it("a store shows an app's spy on its prototype", async () => {
  const store = new SojournStore({ sessions: await replicaOf() })
  using _spy = vi.spyOn(SojournStore.prototype, 'destroy')
  await store.destroy('id')
  expect(store.destroy).toHaveBeenCalledWith('id')
})
