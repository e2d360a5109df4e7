/** A ban beside an adapter that does not know who is logged in. */
import { connect } from '@sojourn/client'
import type { AnyData } from '@sojourn/core'
import { SojournStore } from '@sojourn/express'
import { openRegion } from '@sojourn/region'
import { openReplica } from '@sojourn/replica'
import { listenForClients } from '@sojourn/server'
import { sessionHandler } from 'sojourn/fetch'
import { describe, expect, it, onTestFinished } from 'vitest'
import { ANYBODY } from '#support/regions/entry-point.js'
import { SECRET } from '#support/regions/region.js'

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
