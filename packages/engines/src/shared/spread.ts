/** Spreads a region over several database servers: shard k is stored on server k modulo their number. */
import {
  allSettled,
  type Clock,
  isSojournError,
  type Member,
  pause,
  type Roster,
  refuseOption,
  type SharedStorage,
  SojournError,
  type Storage,
} from '@sojourn/core/internal'

/** After the first answer to a renewal, the other servers get this share of the lease, so that one cannot stop all. */
const STRAGGLER_SHARE = 1 / 3

/**
 * Connects to all servers. An unreachable one is retried later, while the others are already in use.
 * @param shards the number of shards, if the region is new
 * @throws if no server can be reached, or if any server refuses the region
 */
export const connectToServers = async (
  count: number,
  shards: number,
  clock: Clock,
  connect: (index: number) => Promise<SharedStorage>,
): Promise<SharedStorage> => {
  if (shards < count) refuseOption('shards', `is ${shards}, fewer than the ${count} servers`)
  if (count === 1) return connect(0)
  const servers = Array.from({ length: count }, (_, index) => new Server(() => connect(index)))
  const results = await allSettled(servers.map((server) => server.connect()))
  const errors = results.flatMap((result) => (result.status === 'rejected' ? [result.reason] : []))
  // Fail on any error other than an outage. `errors[count - 1]` exists only if every server has failed.
  const error = errors.find((reason) => !isSojournError(reason, 'STORE_FAILED')) ?? errors[count - 1]
  const connected = servers.flatMap(({ storage }) => storage ?? [])
  if (error === undefined) return new SpreadStorage(servers, connected[0]!, clock)
  await Promise.all(connected.map((storage) => storage.close()))
  throw error
}

class Server {
  readonly #connect: () => Promise<SharedStorage>
  storage: SharedStorage | undefined
  #connecting: Promise<void> | undefined

  constructor(connect: () => Promise<SharedStorage>) {
    this.#connect = connect
  }

  connect(): Promise<void> {
    this.#connecting ??= this.#connect()
      .then((storage) => {
        this.storage = storage
      })
      .finally(() => {
        this.#connecting = undefined
      })
    return this.#connecting
  }

  /** Returns the server's storage. @throws STORE_FAILED if it is not connected yet, and starts another attempt */
  get connectedStorage(): SharedStorage {
    if (this.storage) return this.storage
    this.connect().catch(() => {})
    throw new SojournError('STORE_FAILED', 'the server of this shard has not been reached yet')
  }

  /** Waits for a pending attempt to connect, so that its connection is closed too. */
  async close(): Promise<void> {
    await this.#connecting?.catch(() => {})
    await this.storage?.close()
  }
}

class SpreadStorage implements SharedStorage {
  readonly shards: number
  readonly leaseMs: number | undefined
  readonly #servers: readonly Server[]
  readonly #clock: Clock

  constructor(servers: readonly Server[], { shards, leaseMs }: SharedStorage, clock: Clock) {
    this.#clock = clock
    this.#servers = servers
    this.shards = shards
    this.leaseMs = leaseMs
  }

  /** Reports the shards of an unreachable server as free. @throws the first error if no server responds */
  async renew(leaseMs?: number): Promise<Roster> {
    const renewals = this.#servers.map(async (server) => server.connectedStorage.renew(leaseMs))
    await Promise.any(renewals).catch(() => renewals[0])
    const timeout = pause(this.#clock, STRAGGLER_SHARE * (leaseMs ?? this.leaseMs!))
    const rosters = await Promise.all(renewals.map((renewal) => Promise.race([renewal.catch(() => {}), timeout.over])))
    timeout.end()
    const members = new Map<string, Member>()
    for (const roster of rosters) for (const member of roster?.members ?? []) members.set(member.id, member)
    return {
      members: [...members.values()].sort((a, b) => (a.id < b.id ? -1 : 1)),
      owners: Array.from({ length: this.shards }, (_, shard) => rosters[shard % rosters.length]?.owners[shard]),
      leaseMs: Math.min(...rosters.flatMap((roster) => (roster ? (roster.leaseMs ?? this.leaseMs!) : []))),
    }
  }

  async open(shard: number): Promise<Storage | undefined> {
    return this.#servers[shard % this.#servers.length]!.connectedStorage.open(shard)
  }

  get canEvict(): boolean {
    return this.#servers.some(({ storage }) => storage?.canEvict)
  }

  /** The region's metadata is stored on the first server. */
  get notes(): SharedStorage['notes'] {
    return this.#servers[0]!.connectedStorage.notes
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.close()))
  }
}
