/** The waits that no call asks for end before the caller gives up, whichever way the call takes. Time is virtual. */
import { connect } from '@sojourn/client'
import type { AnyData, SessionApi } from '@sojourn/core'
import { FailoverCluster } from '@sojourn/sim'
import { SojournStore } from 'sojourn/express'
import { expect, it, onTestFinished } from 'vitest'
import { HTTP_PORT, simulatedFetch } from '../../../sim/src/clients/http.js'
import { CLIENT_PORT } from '../../../sim/src/clients/listener.js'
import { splitWay, waysBetween } from '../../../sim/src/machine/network.js'

const ROUND_TRIP_MS = 4_500

const startCluster = async (siblingRuns: 'none' | 'all') => {
  const cluster = new FailoverCluster(1, { transport: 'socket', shards: 2, siblingRuns, farMs: 1, linkMs: 10 })
  onTestFinished(() => cluster.close())
  await cluster.start({ servers: ['eu-1'] })
  cluster.stepMs = 10
  return cluster
}

/** Moves `us` away in steps, so that it never falls silent. */
const moveAway = async (cluster: FailoverCluster) => {
  const { network } = cluster
  for (const share of [0.25, 0.5, 0.75, 1]) {
    for (const way of waysBetween(['eu-1', 'eu-2', 'ap-1'], ['us-1']).map(splitWay))
      network.setWire(...way, { ...network.wire(...way), latencyMs: (share * ROUND_TRIP_MS) / 2 })
    await cluster.after(2_000)
  }
}

/** Moves the clock until the calls are over, and returns `ok` or the code of the error for each. */
const outcomesOf = async (cluster: FailoverCluster, calls: Record<string, Promise<unknown>>) => {
  const outcomes: Record<string, string> = {}
  for (const [name, call] of Object.entries(calls))
    void call.then(
      () => (outcomes[name] = 'ok'),
      (error) => (outcomes[name] = error.code),
    )
  await cluster.until(() => Object.keys(outcomes).length === Object.keys(calls).length)
  return outcomes
}

/** Misspells the capability in a handshake, so that each side takes the other for the previous release. */
const withoutCapability = (frame: Uint8Array) =>
  Buffer.from(Buffer.from(frame).toString('latin1').replace('patience', 'whatever'), 'latin1')

const socketClient = ({ app, network, random }: FailoverCluster, options: object, isPrevious = false) => {
  const dial: AnyData = (url: string, handler: AnyData) => {
    const connection = network.dial(app, url, handler, 5_000)
    return {
      ...connection,
      send: (frame: Uint8Array) => connection.send(isPrevious ? withoutCapability(frame) : frame),
    }
  }
  const ports = { clock: app.clock, random: random.fork('socket'), dial }
  return connect({ ...options, url: `wss://eu-1:${CLIENT_PORT}`, ports })
}

const fetchClient = ({ app, network, random }: FailoverCluster, options: object, isPrevious = false) => {
  const send = simulatedFetch(network, app)
  const fetch: typeof send = (url, init) => send(url, isPrevious ? { ...init, headers: {} } : init)
  const ports = { clock: app.clock, random: random.fork('fetch'), fetch }
  return connect({ ...options, url: `https://eu-1:${HTTP_PORT}`, ports })
}

const CLIENTS = {
  WebSocket: socketClient,
  fetch: fetchClient,
  'previous WebSocket': (cluster: FailoverCluster, options: object) => socketClient(cluster, options, true),
  'previous fetch': (cluster: FailoverCluster, options: object) => fetchClient(cluster, options, true),
}

it.for([
  ['WebSocket', '5s', 'none'],
  ['WebSocket', '2s', 'none'],
  ['WebSocket', '2s', 'all'],
  ['fetch', '5s', 'none'],
  ['fetch', '2s', 'all'],
  ['previous WebSocket', '3500ms', 'all'],
  ['previous fetch', '3500ms', 'none'],
] as const)(
  '[QUO-30] a %s client with a timeout of %s gets its answers, if another process runs %s of the shards',
  async ([transport, timeout, siblingRuns]) => {
    const cluster = await startCluster(siblingRuns)
    const client = await CLIENTS[transport](cluster, { timeout })
    const [ada, bob] = [await client.create({}, { subject: 'ada' }), await client.create({}, { subject: 'bob' })]
    await moveAway(cluster)
    const outcomes = await outcomesOf(cluster, {
      read: client.get('expired'),
      end: client.end(ada.id),
      endUnknown: client.end('unknown'),
      endHandle: client.endHandle('ab'.repeat(16)),
      endOthers: client.endOthers(bob.id),
      endSubject: client.endSubject('eve'),
      endSid: client.endSubject('joe', { sid: 'unknown' }),
    })
    expect(Object.entries(outcomes).filter(([, outcome]) => outcome !== 'ok')).toEqual([['read', 'QUORUM_UNMET']])
  },
)

const WAYS: Record<string, (cluster: FailoverCluster) => SessionApi | Promise<SessionApi>> = {
  'a region': (cluster) => cluster.server('eu-1').region,
  'a WebSocket client': (cluster) => socketClient(cluster, {}),
  'a fetch client': (cluster) => fetchClient(cluster, {}),
}

it.for(Object.entries(WAYS))('[QUO-30] SojournStore on %s answers within its own timeout', async ([, open]) => {
  const cluster = await startCluster('none')
  const store = new SojournStore({ sessions: await open(cluster), clock: cluster.app.clock, timeout: '2s' })
  const data = { cookie: { originalMaxAge: 600_000 }, items: 1 }
  for (const sid of ['the-id-that-changes', 'the-id-that-logs-out']) await store.set(sid, data as AnyData)
  const read = await store.get('the-id-that-changes')
  await moveAway(cluster)
  const outcomes = await outcomesOf(cluster, {
    get: store.get('an-id-that-has-expired'),
    set: store.set('the-id-that-changes', Object.assign(read!, { items: 2 })),
    destroy: store.destroy('the-id-that-logs-out'),
  })
  expect(outcomes).toEqual({ get: 'QUORUM_UNMET', set: 'ok', destroy: 'ok' })
})

it('[QUO-30] a logout that a failover has held for five seconds still waits for a healthy region', async () => {
  const cluster = await startCluster('all')
  const { region } = cluster.server('eu-1')
  const { id } = await cluster.client.create({}, { write: 'all' })
  cluster.kill(cluster.server('eu-2').host)
  const isLiveAfterwards = region.end(id).then(() => cluster.server('us-1').region.get(id, { read: 'local' }))
  await cluster.after(5_000)
  await cluster.openProcess('eu-2')
  await outcomesOf(cluster, { isLiveAfterwards })
  expect(await isLiveAfterwards).toBeUndefined()
})
