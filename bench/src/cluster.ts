/** Linked regions full of sessions, each in its own process. The first one, the *origin*, gets all calls. */
import { randomUUID } from 'node:crypto'
import { join } from 'node:path'
import { Child, end } from './child.js'
import type { ClusterLoad, ClusterMethods } from './cluster-process.js'
import type { ClusterStoreOptions } from './cluster-stores.js'
import { residentBytes } from './footprint.js'
import type { Network } from './network.js'
import { QUORUM_TIMEOUT_MS, type Run } from './plan.js'
import { freePorts, RedisServer } from './servers.js'
import { cpuMsOf, type Measurable } from './turns.js'

interface Member {
  readonly calls: Child<ClusterMethods>
  readonly server: Measurable | undefined
  readonly kind: ClusterStoreOptions['kind']
}

/** The sessions whose last write each peer must show after a load. */
const CHECKED_SESSIONS = 500

const startMember = async (run: Run, store: ClusterStoreOptions, server?: Measurable): Promise<Member> => {
  // A partition causes conflicts on purpose.
  const execArgv = ['--disable-warning=SojournConflictWarning']
  const calls = new Child<ClusterMethods>(run, './cluster-process.js', { execArgv })
  await calls.call('open', store)
  return { calls, server, kind: store.kind }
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

  /** @param network carries the links; without it, they are direct */
  static async ofSojourn(run: Run, size: number, checkout: string, network?: Network): Promise<Cluster> {
    const ports = await freePorts(size)
    const dialed = (await network?.entrances(ports)) ?? ports
    const urlOf = (port: number) => `ws://127.0.0.1:${dialed[ports.indexOf(port)]}`
    const members = ports.map((port) => {
      const others = ports.filter((other) => other !== port)
      const options = {
        region: `r${port}`,
        location: join(run.directory, randomUUID()),
        secret: 'the same secret in all regions',
        expectEmpty: true,
        listen: { port },
        peers: Object.fromEntries(others.map((other) => [`r${other}`, urlOf(other)])),
        consistency: { timeout: QUORUM_TIMEOUT_MS },
      }
      return startMember(run, { kind: 'sojourn', checkout, options })
    })
    return Cluster.#filled(run, await Promise.all(members))
  }

  /** The origin has the primary, and each peer a replica. */
  static async ofRedis(run: Run, size: number): Promise<Cluster> {
    const servers: RedisServer[] = []
    while (servers.length < size) servers.push(await RedisServer.start(run, randomUUID(), servers[0]?.port))
    return Cluster.ofServers(run, servers, ({ port }) => ({ kind: 'redis', port, isByField: false }))
  }

  /** Each region is a server, and a process that calls it. */
  static async ofServers<Server extends Measurable>(
    run: Run,
    servers: readonly Server[],
    storeOf: (server: Server) => ClusterStoreOptions,
  ): Promise<Cluster> {
    return Cluster.#filled(run, await Promise.all(servers.map((server) => startMember(run, storeOf(server), server))))
  }

  static async ofAutomerge(run: Run): Promise<Cluster> {
    const location = join(run.directory, 'automerge')
    return Cluster.#filled(run, [await startMember(run, { kind: 'automerge', location })])
  }

  /** The process that calls the store in each region. The origin's is first. */
  get regions(): Child<ClusterMethods>[] {
    return [this.#origin, ...this.#peers].map(({ calls }) => calls)
  }

  /** The processes of all regions, with their servers. */
  get processes(): Measurable[] {
    return [this.#origin, ...this.#peers].flatMap(({ calls, server }) => (server ? [calls, server] : [calls]))
  }

  get hasPeers(): boolean {
    return this.#peers.length > 0
  }

  /** Redis and KeyDB have no quorum reads. */
  supports({ kind, regions }: ClusterLoad): boolean {
    return kind === 'writes' || regions === 1 || this.#origin.kind !== 'redis'
  }

  /** Returns the latency of each call. */
  run(load: ClusterLoad, ms: number): Promise<number[]> {
    return this.#origin.calls.call('run', load, ms)
  }

  /** Makes a write with this quorum, and returns how long after its confirmation the last peer shows it. */
  async probeLag(regions: number): Promise<number> {
    const value = randomUUID()
    const [confirmedAt, ...seenAt] = await Promise.all([
      this.#origin.calls.call('write', this.#probeId, { lastPath: value }, regions),
      ...this.#peers.map(({ calls }) => calls.call('awaitValue', this.#probeId, value)),
    ])
    return Math.max(confirmedAt, ...seenAt) - confirmedAt
  }

  /** Fails unless the peers show the last write to each of a sample of sessions. */
  async checkPeers(): Promise<void> {
    const sample = await this.#origin.calls.call('sample', CHECKED_SESSIONS)
    for (const { calls } of this.#peers)
      for (const { id, lastPath } of sample) await calls.call('awaitValue', id, lastPath)
  }

  /** The processes whose costs count: the origin with its callers, and the store of each peer. */
  get #counted(): { origin: Measurable[]; peers: Measurable[] } {
    const { calls, server } = this.#origin
    return { origin: server ? [calls, server] : [calls], peers: this.#peers.map((peer) => peer.server ?? peer.calls) }
  }

  /** The CPU time so far: of the origin, and of the average peer. */
  async cpuMs(): Promise<{ origin: number; peer: number }> {
    const { origin, peers } = this.#counted
    return { origin: await cpuMsOf({ processes: origin }), peer: (await cpuMsOf({ processes: peers })) / peers.length }
  }

  /** The resident memory: of the origin, and of the average peer. */
  memoryBytes(): { origin: number; peer: number } {
    const { origin, peers } = this.#counted
    const bytesOf = (all: Measurable[]) => all.reduce((sum, { process }) => sum + residentBytes(process), 0)
    return { origin: bytesOf(origin), peer: bytesOf(peers) / peers.length }
  }

  async close(): Promise<void> {
    await Promise.all(this.processes.map(({ process }) => end(process)))
  }
}
