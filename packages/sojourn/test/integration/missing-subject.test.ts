/** A ban beside an adapter that does not know who is logged in. */
import { join } from 'node:path'
import { connect } from '@sojourn/client'
import type { AnyData } from '@sojourn/core'
import { listenForClients } from '@sojourn/gateway'
import { SojournStore } from '@sojourn/middleware/express'
import { openRegion } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { sessionHandler } from 'sojourn/fetch'
import { sojournDriver } from 'sojourn/unstorage'
import { afterEach, describe, expect, it, onTestFinished } from 'vitest'
import { ANYBODY } from '#support/regions/entry-point.js'
import { SECRET } from '#support/regions/region.js'
import { closeOpened, temporary } from '#support/regions/replica.js'
import { Opened } from '#support/regions/serve.js'

const regionOf = async (): Promise<AnyData> => {
  const region = await openRegion({ region: 'eu', location: ':memory:', secret: SECRET, shards: 1 })
  onTestFinished(() => region.close())
  return region
}

const clientOf = async (): Promise<AnyData> => {
  const replica = await openReplica({ region: 'eu', location: ':memory:', secret: SECRET })
  const listener = await listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } })
  const client = await connect({ url: `ws://127.0.0.1:${listener.address.port}` })
  onTestFinished(async () => {
    for (const opened of [client, listener, replica]) await opened.close()
  })
  return client
}

const subject = (session: AnyData) => session.user
const handlerOf = (options: AnyData) => sessionHandler({ ...options, signed: false }, () => new Response())

describe.each([
  ['the middleware of a region', regionOf, handlerOf],
  ['the middleware of a client', clientOf, handlerOf],
  ['SojournStore', regionOf, (options: AnyData) => new SojournStore(options)],
  [
    'a middleware that opens its region',
    regionOf,
    (options: AnyData) => handlerOf({ ...options, sessions: () => options.sessions }).sessions(),
  ],
])('beside %s, endSubject', (_, open, attach) => {
  it('fails without `subject`, unless another adapter has it', async () => {
    const sessions = await open()
    await sessions.endSubject('ada')
    await attach({ sessions })
    await expect(sessions.endSubject('ada')).rejects.toThrow('Give it `subject`')
    await attach({ sessions, subject })
    await sessions.endSubject('ada')
  })

  it('works without `subject` if the app makes its own logins', async () => {
    const sessions = await open()
    await attach({ sessions })
    await sessions.elevate((await sessions.create({})).id, { subject: 'bob' })
    await sessions.endSubject('ada')
  })
})

describe.each(['a directory', 'ws', 'http'])('from a job that shares %s with the app, endSubject', (way) => {
  const opened = new Opened()
  afterEach(() => opened.close().then(closeOpened))

  /** Returns the sessions of an app and of a job, neither of which runs the shards. */
  const prepare = async (): Promise<AnyData[]> => {
    const location = way === 'a directory' ? join(await temporary(), 'eu') : ':memory:'
    const options = { region: 'eu', location, secret: SECRET, shards: 1, fsync: 'never' } as const
    const replica: AnyData = opened.add(await openRegion(options))
    const listener = opened.add(await listenForClients({ replica, tokens: ANYBODY, listen: { port: 0 } }))
    const open = async () =>
      way === 'a directory'
        ? opened.add(await openRegion({ ...options, processes: { runsShards: false } }))
        : opened.add(await connect({ url: `${way}://127.0.0.1:${listener.address.port}` }))
    const [app, job] = [await open(), await open()]
    // A client over HTTP learns its server's version from the first answer.
    await app.count()
    return [app, job]
  }

  const logIn = (options: AnyData) =>
    sessionHandler({ ...options, signed: false }, (_, session) =>
      Response.json(Object.assign(session, { user: 'ada' })),
    )(new Request('https://shop.test'))

  it('fails until an app records its users', async () => {
    const [sessions, job] = await prepare()
    await job.endSubject('bob')
    await logIn({ sessions })
    await sojournDriver({ sessions, ttl: 60 }).setItem('no user', '1')
    await expect(job.endSubject('ada')).rejects.toThrow('Give it `subject`')
    await logIn({ sessions, subject })
    expect([(await job.endSubject('bob')).ended, (await job.endSubject('ada')).ended]).toEqual([0, 1])
  })

  it('fails if SojournStore lacks `subject`', async () => {
    const [sessions, job] = await prepare()
    await new SojournStore({ sessions }).set('an id', { cookie: { originalMaxAge: null }, user: 'ada' } as AnyData)
    await expect(job.endSubject('ada')).rejects.toThrow('Give it `subject`')
  })
})
