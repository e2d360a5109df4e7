/** The messages that regions, replicas and clients publish on the tracing channel. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { tracingChannel } from 'node:diagnostics_channel'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { connect } from '@sojourn/client'
import { type AnyData, CALL_NAMES, Call, type SessionApi, type SyncSessionCalls } from '@sojourn/core/internal'
import { openRegion } from '@sojourn/region'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { Opened } from '#support/regions/serve.js'

const opened = new Opened()
afterEach(() => opened.close())

const options = { region: 'eu', location: ':memory:', subjectKey: 'a key for the subjects of tests' }

const clientOver = async (protocol: string) => {
  // The server's replica runs in this process, too. Through `perform`, it publishes nothing.
  const { replica, listener } = await opened.serve({ region: options })
  for (const name of CALL_NAMES)
    Object.assign(replica, { [name]: (...args: unknown[]) => replica.perform(new Call(name, args)) })
  return opened.add(await connect({ url: `${protocol}://127.0.0.1:${listener.address.port}` }))
}

const OPENERS: Record<string, () => Promise<SessionApi & Partial<SyncSessionCalls>>> = {
  'a region': async () => opened.add(await openRegion(options)),
  async 'a region whose shard runs in another process'() {
    const location = await mkdtemp(join(tmpdir(), 'sojourn-traces-'))
    opened.add({ close: () => rm(location, { recursive: true, force: true }) })
    opened.add(await openRegion({ ...options, location, shards: 1 }))
    return opened.add(await openRegion({ ...options, location, shards: 1 }))
  },
  'a client over a WebSocket': () => clientOver('ws'),
  'a client over fetch': () => clientOver('http'),
}

const channel = tracingChannel<AnyData>('sojourn')

/** Collects the names of the events of each message. */
const subscribe = () => {
  const events = new Map<AnyData, string[]>()
  const record = (name: string) => (message: AnyData) => events.set(message, [...(events.get(message) ?? []), name])
  const subscriber: AnyData = Object.fromEntries(
    ['start', 'end', 'asyncStart', 'asyncEnd', 'error'].map((name) => [name, record(name)]),
  )
  channel.subscribe(subscriber)
  onTestFinished(() => void channel.unsubscribe(subscriber))
  return events
}

describe.each(Object.entries(OPENERS))('tracing of %s', (name, open) => {
  it('tracing publishes each call once, with only its operation and level', async () => {
    const sessions = await open()
    const events = subscribe()
    const { id, handle, data } = await sessions.create({ views: 1 }, { subject: 'ada' })
    expect((await sessions.get(id))?.data).toEqual({ views: 1 })
    await sessions.replace(id, { views: 2 }, { base: data })
    await sessions.update(id, (draft) => void draft.views++)
    await sessions.touch(id)
    await sessions.isLive(handle)
    for await (const each of sessions.sessionsOf('ada')) expect(each.handle).toBe(handle)
    await sessions.endSubject('ada')

    const operations = ['create', 'get', 'replace', 'update', 'touch', 'isLive', 'endSubject']
    // A client does not know its server's default levels.
    const levelOf = (operation: string) => (name.includes('client') && operation !== 'isLive' ? 'default' : 'local')
    expect([...events]).toEqual(
      operations.map((operation) => [
        { operation, level: levelOf(operation) },
        ['start', 'end', 'asyncStart', 'asyncEnd'],
      ]),
    )
  })

  it('tracing names the level that a call asks for, but not an invalid one', async () => {
    const sessions = await open()
    const events = subscribe()
    const { id } = await sessions.create({}, { write: 'all' })
    await sessions.get(id, { read: 'majority' })
    await sessions.replace(id, { views: 1 }, { write: 1 })
    await sessions.get(id, { read: id as never }).catch(() => {})
    expect([...events.keys()].map(({ level }) => level)).toEqual(['all', 'majority', '1', 'other'])
  })

  it('tracing publishes only the code of an error, and gives the caller the error itself', async () => {
    const sessions = await open()
    const { id } = await sessions.create({})
    const events = subscribe()
    const thrown = new Error(`a message with ${id}`)
    const throwing = () => {
      throw thrown
    }
    await expect(sessions.update(id, throwing)).rejects.toBe(thrown)
    await expect(sessions.get(id, { read: 'most' as never })).rejects.toMatchObject({ code: 'INVALID_OPTION' })

    expect([...events.keys()].map(({ error }) => error.code)).toEqual(['OTHER', 'INVALID_OPTION'])
    for (const names of events.values()) expect(names).toEqual(['start', 'end', 'error', 'asyncStart', 'asyncEnd'])
    expect(inspect(events, { depth: null })).not.toContain(id)
  })
})

it('tracing keeps a read synchronous, and a bound AsyncLocalStorage holds the trace message during a call', async () => {
  const sessions = opened.add(await openRegion(options))
  const { id } = await sessions.create({})
  const store = new AsyncLocalStorage<AnyData>()
  channel.start.bindStore(store)
  onTestFinished(() => void channel.start.unbindStore(store))
  expect(sessions.getNow(id)).toMatchObject({ id })
  const { data } = await sessions.update(id, (draft) => void Object.assign(draft, store.getStore()))
  expect(data).toEqual({ operation: 'update', level: 'local' })
})
