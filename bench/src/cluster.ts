/** Linked regions full of sessions, each in its own process. The first one, the *origin*, gets all calls. */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { Child, end } from './child.js'
import type { ClusterLoad, ClusterMethods } from './cluster-process.js'
import { type ClusterStoreOptions, QUORUM_TIMEOUT_MS } from './cluster-stores.js'
import type { Run } from './plan.js'
import { freePorts, RedisServer } from './servers.js'
import { type Contender, cpuMsOf } from './turns.js'

interface Member {
  readonly calls: Child<ClusterMethods>
  readonly server: RedisServer | undefined
}

const startMember = async (run: Run, store: ClusterStoreOptions, server?: RedisServer): Promise<Member> => {
  const calls = new Child<ClusterMethods>(run, './cluster-process.js')
  await calls.call('open', store)
  return { calls, server }
}

export class Cluster {
  readonly #origin: Member
  readonly #peers: readonly Member[]
  /** The session with which the replication lag is measured. */
  #probeId = ''

  private constructor([origin, ...peers]: readonly Member[]) {
    this.#origin = origin!
    this.#peers = peers
  }

  static async #filled(run: Run, members: readonly Member[]): Promise<Cluster> {
    const cluster = new Cluster(members)
    cluster.#probeId = await cluster.#origin.calls.call('seed', run.plan.sessions)
    await cluster.probeLag(1)
    return cluster
  }

  static async ofSojourn(run: Run, size: number, checkout: string): Promise<Cluster> {
    const ports = await freePorts(size)
    const members = ports.map((port) => {
      const others = ports.filter((other) => other !== port)
      const options = {
        region: `r${port}`,
        location: join(run.directory, randomUUID()),
        secret: 'the same secret in all regions',
        expectEmpty: true,
        listen: { port },
        peers: Object.fromEntries(others.map((other) => [`r${other}`, `ws://127.0.0.1:${other}`])),
        consistency: { timeout: QUORUM_TIMEOUT_MS },
      }
      return startMember(run, { kind: 'sojourn', checkout, options })
    })
    return Cluster.#filled(run, await Promise.all(members))
  }

  /** The origin has the primary, and each peer a replica. */
  static async ofRedis(run: Run, size: number): Promise<Cluster> {
    const members: Member[] = []
    while (members.length < size) {
      const server = await RedisServer.start(run, randomUUID(), members[0]?.server?.port)
      members.push(await startMember(run, { kind: 'redis', port: server.port }, server))
    }
    return Cluster.#filled(run, members)
  }

  static async ofAutomerge(run: Run): Promise<Cluster> {
    const location = join(run.directory, 'automerge')
    return Cluster.#filled(run, [await startMember(run, { kind: 'automerge', location })])
  }

  /** The processes of all regions, with their Redis servers. */
  get processes(): Contender['processes'] {
    return [this.#origin, ...this.#peers].flatMap(({ calls, server }) => (server ? [calls, server] : [calls]))
  }

  get hasPeers(): boolean {
    return this.#peers.length > 0
  }

  /** Returns the latency of each call. */
  run(load: ClusterLoad, ms: number): Promise<number[]> {
    return this.#origin.calls.call('run', load, ms)
  }

  /** Makes a write with this quorum, and returns how long after its confirmation the last peer shows it. */
  async probeLag(regions: number): Promise<number> {
    const value = randomUUID()
    const [confirmedAt, ...seenAt] = await Promise.all([
      this.#origin.calls.call('write', this.#probeId, value, regions),
      ...this.#peers.map(({ calls }) => calls.call('awaitValue', this.#probeId, value)),
    ])
    return Math.max(confirmedAt, ...seenAt) - confirmedAt
  }

  /** The CPU time so far: of the origin with its callers, and of the average peer's store. */
  async cpuMs(): Promise<{ origin: number; peer: number }> {
    const { calls, server } = this.#origin
    const stores = this.#peers.map((peer) => peer.server ?? peer.calls)
    return {
      origin: await cpuMsOf({ processes: server ? [calls, server] : [calls] }),
      peer: (await cpuMsOf({ processes: stores })) / stores.length,
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.processes.map(({ process }) => end(process)))
  }
}
