/** Calls that succeed without doing what the app meant, through each object that an app can get. */
import { EventEmitter } from 'node:events'
import { connect } from '@sojourn/client'
import type { AnyData } from '@sojourn/core'
import { CALLS } from '@sojourn/core/internal'
import { SojournStore } from '@sojourn/express'
import { openRegion } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { listenForClients } from '@sojourn/server'
import { afterAll, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest'

const OPTIONS = { region: 'eu', location: ':memory:', subjectKey: 'names the users of this test' }
const CODES = ['SOJOURN_ARGUMENT', 'SOJOURN_HANDLE_AS_ID', 'SOJOURN_MERGE_AT_CREATE']

// Other files share this process, and must not share their modules with this one.
vi.hoisted(() => vi.resetModules())
afterAll(() => {
  vi.doUnmock('../../../core/src/errors/warning.js')
  vi.resetModules()
})

/** The warnings of a test. The real module would print each only once in the process. */
const printed = vi.hoisted(() => [] as { code: string; message: string }[])
vi.mock('../../../core/src/errors/warning.js', async (original) => ({
  ...(await original<object>()),
  warnOnce: (code: string, message: string) => printed.push({ code, message }),
  warnOnceAbout: (_: string, code: string, message: string) => printed.push({ code, message }),
}))
const takeWarnings = () => printed.splice(0).flatMap(({ code, message }) => (CODES.includes(code) ? message : []))
beforeEach(() => void takeWarnings())

const closing = <T extends { close(): unknown }>(opened: T): T => {
  onTestFinished(async () => void (await opened.close()))
  return opened
}
const replicaOf = async (options = {}): Promise<AnyData> => closing(await openReplica({ ...OPTIONS, ...options }))
const regionOf = async (options = {}): Promise<AnyData> => closing(await openRegion({ ...OPTIONS, ...options }))
const clientOver = (protocol: string) => async (): Promise<AnyData> => {
  const tokens = { check: () => ({ name: 'anybody', scope: 'admin' }) as const }
  const replica = await replicaOf()
  // Without its wrappers, the replica is silent, so every warning is the client's.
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
])('[OPT-5] %s', (_, open) => {
  it('warns of a surplus argument of each call, and refuses a missing or mistaken one', async () => {
    const sessions = await open()
    for (const { name, parameters, options } of Object.values(CALLS).filter(({ name }) => name !== 'turn')) {
      const call = async (change: (args: unknown[]) => unknown[]) => {
        const { id, handle } = await sessions.create({}, { subject: 'ada' })
        const values = { id, handle, subject: 'ada', data: {}, patch: {}, next: {}, path: '/n', by: 1 }
        const last = options.rules.size > 0 ? [name === 'elevate' ? { subject: 'ada' } : {}] : []
        await finish(sessions[name](...change([...parameters.map((parameter) => values[parameter]), ...last])))
        return takeWarnings()
      }
      expect(await call((args) => [...args, {}, undefined]), name).toEqual([])
      expect(await call((args) => [...args, { limit: 1 }])).toEqual([expect.stringMatching(`^${name}\\(.*ignores`)])
      for (const [at, parameter] of parameters.entries())
        for (const wrong of parameter === 'by' ? [[]] : [[], undefined])
          await expect(
            call((args) => args.with(at, wrong)),
            `${name} ${parameter}`,
          ).rejects.toThrow(/^INVALID_/)
    }
  })

  it('does not warn of the arguments that a callback gets', async () => {
    const sessions = await open()
    const { handle } = await sessions.create({})
    expect(await Promise.all([handle].map(sessions.isLive, sessions))).toEqual([true])
    expect(await Promise.all(Array.from([handle], sessions.isLive.bind(sessions)))).toEqual([true])
    new EventEmitter().on('SIGTERM', sessions.close.bind(sessions)).emit('SIGTERM', 'SIGTERM', 15)
    expect(takeWarnings()).toEqual([])
  })

  it('warns of a handle in place of an id, but not of an id that looks like one', async () => {
    const sessions = await open()
    const { id, handle } = await sessions.create({}, { id: 'a'.repeat(32) })
    expect([await sessions.end(handle), await sessions.get(handle)]).toEqual([false, undefined])
    expect(takeWarnings()).toEqual([expect.stringMatching(/^end.*endHandle/), expect.stringMatching(/^get/)])
    expect([await sessions.end(id), await sessions.end(id), takeWarnings()]).toEqual([true, false, []])
  })

  it('warns when a write lacks the merge of its create', async () => {
    const sessions = await open()
    const merge = ['/cart']
    const { id } = await sessions.create({}, { merge })
    await sessions.update(id, (draft: AnyData) => void Object.assign(draft, { theme: 'dark' }))
    expect(takeWarnings()).toEqual([])
    await sessions.update(id, { cart: ['tea'] })
    expect(takeWarnings()).toContainEqual(expect.stringContaining('session.merge'))
    await sessions.update(id, { cart: ['milk'] }, { merge })
    expect(takeWarnings()).toEqual([])
  })
})

describe.each([
  ['a replica', replicaOf],
  ['a region', regionOf],
])('%s', (_, open) => {
  it('[OPT-5] does not warn of a merge that it declares itself', async () => {
    const sessions = await open({ session: { merge: ['/cart'] } })
    await sessions.update((await sessions.create({}, { merge: ['/cart'] })).id, { cart: ['tea'] })
    expect(takeWarnings()).toEqual([])
  })

  it('[OPT-5] warns of the arguments that its other methods ignore, and shows no id', async () => {
    const sessions = await open()
    const { id } = await sessions.create({})
    const calls = { isolate: 'us', rejoin: 'us', status: id, endSubject: id, removePeer: undefined, close: () => {} }
    for (const [name, argument] of Object.entries(calls)) await sessions[name](argument)
    const warnings = takeWarnings()
    expect(warnings.map((text) => text.split('(')[0])).toEqual(Object.keys(calls))
    expect(warnings.join()).not.toContain(id)
  })

  it.each([
    [{ ttl: 60 }, 'Did you mean session.idleTimeout?'],
    [{ session: { ttl: 60 } }, 'Did you mean session.idleTimeout?'],
    [{ port: 0 }, 'Did you mean listen.port?'],
    [{ session: { counters: ['/n'] } }, 'Call increment(id, path)'],
  ])('[OPT-2] answers the options %j with: %s', (options, advice) => expect(open(options)).rejects.toThrow(advice))
})

it('[OPT-5] a region warns of an id for inspect, and of a second argument for replicated', async () => {
  const region = await regionOf()
  const { id, handle } = await region.create({}, { id: 'chosen' })
  await Promise.all([region.inspect(handle), region.replicated({ timeout: '60s' })])
  expect(takeWarnings()).toEqual([])
  await Promise.all([region.inspect(id), region.replicated({ timeout: '60s' }, 'us')])
  expect(takeWarnings()).toEqual([expect.stringMatching(/^inspect/), expect.stringMatching(/^replicated/)])
})

it('[OPT-5] digest and versions cover all records by default', async () => {
  const replica = await replicaOf()
  const empty = await replica.digest()
  const { handle } = await replica.create({}, { id: 'a' })
  const digest = await replica.digest()
  expect([empty.records, digest.records, await replica.versions()]).toMatchObject([0, 1, [{ key: handle }]])
  expect([await replica.digest(Number.parseInt(handle.slice(0, 2), 16)), takeWarnings()]).toEqual([digest, []])
  await replica.digest(256, 'today')
  expect(takeWarnings()).toEqual([expect.stringContaining('`slice`'), expect.stringContaining('`asOf`')])
})

it("[OPT-5] SojournStore warns of a filter and a misplaced callback, but not of koa-session's arguments", async () => {
  const store: AnyData = new SojournStore({ sessions: await replicaOf() })
  await store.set('a', {}, 600_000, { ctx: {} })
  await store.get('a', 600_000, { ctx: {} })
  await Promise.all(['a'].map(store.destroy, store))
  expect(takeWarnings()).toEqual([])
  await store.length({ subject: 'ada' })
  await store.set('b', {}, 600_000, () => {})
  expect(takeWarnings()).toEqual([expect.stringContaining('covers all'), expect.stringContaining('never called')])
})

it("[OPT-5] a store shows an app's spy on its prototype", async () => {
  const store = new SojournStore({ sessions: await replicaOf() })
  using _spy = vi.spyOn(SojournStore.prototype, 'destroy')
  await store.destroy('id')
  expect(store.destroy).toHaveBeenCalledWith('id')
})
