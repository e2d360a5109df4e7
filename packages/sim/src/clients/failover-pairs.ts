/**
 * A world in which two of three servers get into a bad state, one after the other. Apps of eu start before, between and
 * after. If both servers were switched off instead, all apps would use the third, which has every session. So once the
 * apps have had time to move, they must do as well: they stay at one server, no call fails, and all logins and logouts
 * hold. After the repair, they must be back at eu, and also have the writes that they made while they were moving.
 */
import type { Client } from '@sojourn/client'
import { Prng } from '../machine/prng.js'
import { type ClusterSetting, FailoverCluster, FULL_HOLD_MS, SERVERS } from './failover-cluster.js'

/** The time for servers to notice a fault, and for apps to move. */
const SETTLE_MS = 25_000
/** The pause between two visits of each app. It is longer than the replication lag. */
const VISIT_PAUSE_MS = 2_500
/** These visits last longer than a client waits between two searches for a better server. */
const JUDGED_VISITS = 4

type Repair = () => void

/** Each function puts a server into a state. A pair with a healthy server is the first stage of the other pairs. */
const STATES = {
  async restarted(cluster, name) {
    await cluster.restartServer(name)
    return () => {}
  },
  'cut off': (cluster, name) => cluster.cutOff(name),
  /** A replaced machine, whose links are not open yet. It accepts no clients until they are. */
  async empty(cluster, name) {
    const heal = cluster.cutOff(name)
    await cluster.restartProcess(name, { isEmpty: true })
    return () => {
      heal()
      void cluster.listenOnceReady(name)
    }
  },
  full: (cluster, name) => cluster.fillDisk(name),
  silent(cluster, name) {
    const { host } = cluster.server(name)
    host.pause()
    return () => host.resume()
  },
} satisfies Record<string, (cluster: FailoverCluster, name: string) => Repair | Promise<Repair>>

const STATE_CHANGES = SERVERS.flatMap((server) =>
  (Object.keys(STATES) as (keyof typeof STATES)[]).map((state) => ({ server, state })),
)

/** All pairs in both orders, by names such as `us-1 cut off, eu-1 restarted`. */
export const STATE_PAIRS = new Map(
  STATE_CHANGES.flatMap((first) =>
    STATE_CHANGES.filter(({ server }) => server !== first.server).map((second) => [
      `${first.server} ${first.state}, ${second.server} ${second.state}`,
      [first, second],
    ]),
  ),
)

/** Confirmed logins (true) and logouts (false), by session id. */
type Ledger = Map<string, boolean>

class Apps {
  readonly #cluster: FailoverCluster
  readonly #clients: Client[]
  readonly #settledWrites: Ledger = new Map()
  readonly #movingWrites: Ledger = new Map()

  constructor(cluster: FailoverCluster) {
    this.#cluster = cluster
    this.#clients = [cluster.client]
  }

  async startAnother(): Promise<void> {
    this.#clients.push(await this.#cluster.connect(`app ${this.#clients.length}`))
  }

  /** Logs users in until `wait` resolves. Calls may fail meanwhile. */
  async workDuring<T>(wait: T | Promise<T>): Promise<T> {
    let isOver = false
    const work = async (client: Client) => {
      for (await this.#cluster.after(500); !isOver; await this.#cluster.after(VISIT_PAUSE_MS)) {
        // A `fetch` client tries a silent server again only with a read.
        await client.count().catch(() => {})
        const session = await client.create({}).catch(() => undefined)
        if (session) this.#movingWrites.set(session.id, true)
      }
    }
    const working = Promise.all(this.#clients.map(work))
    const result = await wait
    isOver = true
    await working
    return result
  }

  /** Logs users in and out at each app, and returns the problems. @param isRepaired true if all servers are healthy */
  async judge(isRepaired = false): Promise<string[]> {
    const problems = new Set<string>()
    const regions = new Set<string | undefined>(isRepaired ? ['eu'] : [])
    const onFailure = (error: unknown) => problems.add(`a call fails: ${error}`)
    for (let visit = 0; visit < JUDGED_VISITS; visit++) {
      for (const client of this.#clients) {
        await this.#visit(client).catch(onFailure)
        regions.add(client.status().region)
      }
      await this.#cluster.after(VISIT_PAUSE_MS)
    }
    if (regions.size > 1) problems.add(`the apps are not all at one server: ${[...regions].join(', ')}`)
    const writes = [...this.#settledWrites, ...(isRepaired ? this.#movingWrites : [])]
    for (const client of this.#clients) {
      const reads = writes.map(async ([id, isLive]) => {
        if (Boolean(await client.get(id)) !== isLive) problems.add(isLive ? 'a login is lost' : 'a logout is undone')
      })
      await Promise.all(reads).catch(onFailure)
    }
    return [...problems]
  }

  /** Three users log in, and the one who has been logged in for longest logs out. */
  async #visit(client: Client): Promise<void> {
    const ledger = this.#settledWrites
    for (const { id } of await Promise.all([1, 2, 3].map(() => client.create({})))) ledger.set(id, true)
    const [leaver] = [...ledger].find(([, isLive]) => isLive)!
    // The outcome of a failed logout is unknown.
    ledger.delete(leaver)
    await client.end(leaver)
    ledger.set(leaver, false)
  }
}

/** Plays one of {@link STATE_PAIRS}. Returns the problems of the apps in each stage. */
export const runStatePair = async (name: string, transport: ClusterSetting['transport'], seed: number) => {
  const pair = STATE_PAIRS.get(name)!
  const random = new Prng(`${name} ${seed}`)
  const distances = { farMs: random.pick([5, 40, 80]), linkMs: random.pick([5, 40, 150]) }
  const cluster = new FailoverCluster(seed, {
    transport,
    shards: random.pick([1, 1, 1, 2]),
    siblingRuns: 'none',
    ...distances,
  })
  try {
    await cluster.start()
    const apps = new Apps(cluster)
    const repairs: Repair[] = []
    const stages = [await apps.judge()]
    for (const { server, state } of pair) {
      repairs.push(await apps.workDuring(STATES[state](cluster, server)))
      // Other regions have users, too. Without their writes, a partitioned server might lack nothing.
      for (const { region } of cluster.running) void region.create({}).catch(() => {})
      await cluster.after(500)
      await apps.startAnother()
      await apps.workDuring(cluster.after(SETTLE_MS))
      stages.push(await apps.judge())
    }
    for (const repair of repairs) repair()
    await apps.workDuring(cluster.after(SETTLE_MS + (pair.some(({ state }) => state === 'full') ? FULL_HOLD_MS : 0)))
    const [before, first, both] = stages
    return { before, first, both, repaired: await apps.judge(true) }
  } finally {
    cluster.app.kill(true)
    await cluster.close()
  }
}
