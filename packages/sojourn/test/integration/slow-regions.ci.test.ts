/**
 * Crosses the states of a peer with the ways in, in virtual time and without options. `eu` and `ap` stay healthy, and
 * `us` changes its state at once, while users are at work.
 */
import type { Socket } from 'node:net'
import { duplexPair } from 'node:stream'
import { connect } from '@sojourn/client'
import type { AnyData, Clock, SessionApi } from '@sojourn/core'
import { defaultsOf } from '@sojourn/core/internal'
import { answerAsOwner, Keyspace, PROTOCOL_LIMITS, RedisDialogue } from '@sojourn/protocols'
import { FailoverCluster } from '@sojourn/sim'
import { SojournStore } from 'sojourn/express'
import { expect, it, onTestFinished } from 'vitest'
import { ADAPTERS, type App, expressSessionApp, overFetch, type Route } from '#support/browsing/apps.js'
import { ANYBODY } from '#support/regions/entry-point.js'
import { RawClient } from '#support/services/protocols.js'
import { ProtocolConnection } from '../../../protocols/src/connection.js'
import { Rounds } from '../../../protocols/src/rounds.js'
import { CLIENT_PORT } from '../../../sim/src/clients/listener.js'
import { splitWay, waysBetween } from '../../../sim/src/machine/network.js'

const RUN_MS = 24_000
/** What a request may take beyond its round trips. Virtual time passes while a framework waits for the event loop. */
const SLACK_MS = 250
/** After this, the link to a silent peer is closed, and no new one is expected. */
const GIVEN_UP_MS = 12_000
const WAYS_TO_US = waysBetween(['eu-1', 'ap-1'], ['us-1'])

interface PeerState {
  /** Undefined if the peer is not heard. */
  readonly roundTripMs?: number
  begin(cluster: FailoverCluster): void
}

const away = (roundTripMs: number): PeerState => ({
  roundTripMs,
  begin({ network }) {
    for (const way of WAYS_TO_US.map(splitWay))
      network.setWire(...way, { ...network.wire(...way), latencyMs: roundTripMs / 2 })
  },
})

const STATES: Record<string, PeerState> = {
  near: away(20),
  '300 ms away': away(300),
  '1.5 s away': away(1_500),
  frozen: { begin: (cluster) => cluster.server('us-1').host.pause() },
  'cut off without a reset': { begin: ({ network }) => network.cut(WAYS_TO_US, false) },
  killed: { begin: (cluster) => cluster.kill(cluster.server('us-1').host) },
}

/** Each request adds an item, and answers with their number. */
const addItem: Route = async (_, session) => {
  session.data().items = (session.data().items ?? 0) + 1
  return { headers: {}, body: String(session.data().items) }
}

const withMiddleware = async (sessions: SessionApi, clock: Clock) =>
  ADAPTERS.Express!.start({ sessions, clock, guestsWhenAway: false }, addItem)

const withStore = (sessions: SessionApi, clock: Clock, follows = false) => {
  const store = new SojournStore({ sessions, clock })
  return expressSessionApp(store, addItem, (middleware) => (follows ? store.follow(middleware) : middleware))
}

/** One connection to the Redis endpoint. It has no real socket, whose delays would make virtual time fly. */
const openRedis = (cluster: FailoverCluster, name: string): RawClient => {
  const { region, host } = cluster.server(name)
  const ask: AnyData = async (request: AnyData) => answerAsOwner(region.replicas.get(0)!, request)
  const keyspace = new Keyspace({ sessions: region, ask, peers: () => 2, clock: host.clock })
  const [near, far] = duplexPair() as unknown as [Socket, Socket]
  far.destroySoon = far.destroy
  let heldBytes = 0
  new ProtocolConnection(1, far, {
    ...{ keyspace, tokens: ANYBODY, limits: defaultsOf(PROTOCOL_LIMITS), dialogue: RedisDialogue },
    ...{ rounds: new Rounds(host.clock), server: () => ({}) as never, admit() {}, ran() {}, failed() {} },
    heldBytes: () => heldBytes,
    addHeldBytes(bytes) {
      heldBytes += bytes
    },
  }).authenticate('')
  return new RawClient(near)
}

/** As connect-redis does, it gives an unknown cookie a new key. */
const withRedis = (redis: RawClient, prefix: string): App => {
  let keyCount = 0
  return overFetch(async ({ headers }) => {
    const sent = headers.get('cookie')?.slice('sid='.length)
    const stored = sent && (await redis.call('GET', sent))
    const [key, items] = stored ? [sent, Number(stored) + 1] : [`${prefix}.${keyCount++}`, 1]
    const status = (await redis.call('SET', key, items, 'EX', 3_600)) === '+OK' ? 200 : 500
    return new Response(String(items), { status, headers: { 'set-cookie': `sid=${key}` } })
  })
}

interface Way {
  readonly isBrowser: boolean
  /** The most that a request may take. An unknown cookie, a change and a change of region take one each. */
  readonly roundTrips: number
  start(cluster: FailoverCluster, name: string): App | Promise<App>
}

const embedded =
  (start: (sessions: SessionApi, clock: Clock) => App | Promise<App>): Way['start'] =>
  (cluster, name) =>
    start(cluster.server(name).region, cluster.app.clock)

const WAYS: Record<string, Way> = {
  'a browser': { isBrowser: true, roundTrips: 1, start: embedded(withMiddleware) },
  'a client with one cookie': { isBrowser: false, roundTrips: 1, start: embedded(withMiddleware) },
  SojournStore: { isBrowser: true, roundTrips: 1, start: embedded(withStore) },
  'store.follow': { isBrowser: true, roundTrips: 1, start: embedded((...given) => withStore(...given, true)) },
  connect: {
    isBrowser: true,
    roundTrips: 1,
    async start(cluster, name) {
      const { app, network, random } = cluster
      if (name.startsWith('gone')) return withStore(cluster.server(name).region, app.clock)
      const dial: AnyData = (url: string, handler: AnyData) => network.dial(app, url, handler, 5_000)
      const ports = { clock: app.clock, random: random.fork(name), dial }
      return withStore(await connect({ url: `wss://${name}:${CLIENT_PORT}`, ports }), app.clock)
    },
  },
  // Its read waits behind the writes of others, and then its write does.
  'a shared Redis connection': {
    isBrowser: false,
    roundTrips: 2,
    start(cluster, name) {
      const redis = openRedis(cluster, name)
      if (name === 'eu-1') void keepBusy(cluster, redis)
      return withRedis(redis, name)
    },
  },
}

/**
 * Sends 100 reads and two writes a second, until the world ends. A link takes a sudden delay for congestion, and then
 * carries only a few kilobytes a second, which more writes would exceed.
 */
const keepBusy = async (cluster: FailoverCluster, redis: RawClient) => {
  for (let tick = 0; ; tick++, await cluster.after(100)) {
    if (tick % 5 === 0) redis.call('SET', 'busy', tick).catch(() => {})
    for (let count = 0; count < 10; count++) redis.call('GET', 'busy').catch(() => {})
  }
}

class User {
  /** The items that requests have confirmed, and that later ones did not find. */
  lostItems = 0
  #items = 0
  readonly #cookies = new Map<string, string>()
  readonly #way: Way

  constructor(way: Way) {
    this.#way = way
  }

  /** Returns the status. */
  async add(app: App): Promise<number> {
    const { isBrowser } = this.#way
    const headers = {
      ...(this.#cookies.size > 0 && { cookie: [...this.#cookies.values()].join('; ') }),
      ...(isBrowser && { 'sec-fetch-site': 'same-origin', origin: 'http://localhost' }),
    }
    const { status, cookies, body } = await app({ method: 'POST', path: '/', headers })
    for (const line of cookies) this.#cookies.set(isBrowser ? line.split('=', 1)[0]! : '', line.split(';', 1)[0]!)
    if (status !== 200) return status
    this.lostItems += Math.max(0, this.#items + 1 - Number(body))
    this.#items = Number(body)
    return status
  }
}

/** Opens the shops of one way in, and returns the function that lets its users work. */
const prepare = async (cluster: FailoverCluster, way: Way) => {
  const { time } = cluster
  const [eu, us, gone] = (await Promise.all(
    ['eu-1', 'us-1', 'gone-1'].map((name) => way.start(cluster, name)),
  )) as App[]
  const userOf = async (app: App) => {
    const user = new User(way)
    expect([await user.add(app), await user.add(app)]).toEqual([200, 200])
    return user
  }
  const [staying, alternating] = [await userOf(eu!), await userOf(eu!)]
  // No region of the cluster has the sessions of these cookies, as after they have expired.
  const returning = await Promise.all(Array.from({ length: RUN_MS / 1_500 }, () => userOf(gone!)))

  return async (isHeard: boolean) => {
    const beganAt = time.now
    const requests: { atMs: number; ms: number; status: number; stays: boolean }[] = []
    const send = async (user: User, app: App) => {
      const sentAt = time.now
      const status = await user.add(app)
      requests.push({ atMs: sentAt - beganAt, ms: time.now - sentAt, status, stays: user !== alternating })
    }
    const browse = async (user: User, apps: App[]) => {
      for (let count = 0; time.now < beganAt + RUN_MS; await cluster.after(700))
        await send(user, apps[count++ % apps.length]!)
    }
    await Promise.all([
      browse(staying, [eu!]),
      isHeard && browse(alternating, [eu!, us!]),
      ...returning.map((user, index) => cluster.after(index * 1_500).then(() => send(user, eu!))),
    ])
    return { requests, lostItems: staying.lostItems + alternating.lostItems }
  }
}

it.for(Object.entries(STATES))('[QUO-8] [CATCH-11] a peer that is %s breaks no way in', async ([label, state]) => {
  // Each world needs its own ids, because the middleware remembers positions for the whole process.
  const seed = Object.keys(STATES).indexOf(label)
  const cluster = new FailoverCluster(seed, {
    transport: 'socket',
    shards: 1,
    siblingRuns: 'none',
    farMs: 1,
    linkMs: 10,
  })
  onTestFinished(() => cluster.close())
  await cluster.start({ servers: ['eu-1', 'us-1'] })
  await cluster.open('gone-1', { location: 'directory-gone', shards: 1 })
  cluster.stepMs = 10
  const runs = await Promise.all(Object.values(WAYS).map((way) => prepare(cluster, way)))
  await cluster.after(500)

  state.begin(cluster)
  const { roundTripMs } = state
  const results = await Promise.all(runs.map((run) => run(roundTripMs !== undefined)))

  for (const [index, [name, way]] of Object.entries(WAYS).entries()) {
    const { requests, lostItems } = results[index]!
    // Until the link is given up, a silent peer costs a request less than the five seconds that a client waits.
    const allowedMs = (atMs: number) =>
      SLACK_MS + (roundTripMs === undefined ? (atMs < GIVEN_UP_MS ? 4_000 : 0) : way.roundTrips * roundTripMs)
    const failed = requests.filter(({ stays, status }) => stays && status !== 200)
    const slow = requests.filter(({ atMs, ms }) => ms > allowedMs(atMs))
    expect.soft({ failed, lostItems, slow }, name).toEqual({ failed: [], lostItems: 0, slow: [] })
  }
})
