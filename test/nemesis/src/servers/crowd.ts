import { type Client, connect, type Level } from '@sojourn/client'
import { type CallTarget, type ObservedSession, type OperationStep, type Prng, Users } from '@sojourn/sim'
import { pause } from '../pause.js'
import type { Wires } from '../wires.js'
import { REGIONS, type RegionName, USERS } from '../wires.js'
import type { Region } from './region.js'
import type { UserPlan } from './schedule.js'
import { TOKENS } from './server.js'

/** The time limit of a call in addition to its wait for other regions, milliseconds. */
const CLIENT_TIMEOUT_MS = 3_000
/** The timeouts for other regions, mostly longer than a hanging peer may delay others. */
const WAITS_MS = [2_000, 2_000, 2_000, 2_000, 200, 4_000] as const
/** The user that checks the results of others. */
const REPORTER = 'reporter'
const CONNECTION = { heartbeat: 500, timeout: 1_500, maxReconnectDelay: 1_000, failback: 1_000 }

export interface CrowdOptions {
  readonly regions: readonly Region[]
  readonly wires: Wires
  /** The limit of calls per second, for all users together. */
  readonly rate: number
  readonly now: () => number
  report(region: string, what: string): void
  complain(what: string): void
}

/** A user and the destination of its calls. */
interface User {
  readonly name: string
  readonly client: Client
  /** Undefined while it is not known which server would answer. */
  readonly target: () => CallTarget | undefined
}

export class Crowd {
  readonly #options: CrowdOptions
  readonly #clients = new Map<string, Client>()
  #users: Users
  #n = 0

  constructor(options: CrowdOptions) {
    this.#options = options
    this.#users = this.#newUsers()
  }

  #newUsers(): Users {
    const { now, report, complain } = this.#options
    return new Users({ now, report, reportError: complain })
  }

  /** The users of this round, with their calls. */
  get users(): Users {
    return this.#users
  }

  /** The number of calls that were repeated after a lost connection. */
  get repeated(): number {
    return [...this.#clients.values()].reduce((sum, client) => sum + client.status().totals.repeated, 0)
  }

  /** Starts a new round with new users. */
  begin(): void {
    this.#users = this.#newUsers()
  }

  /** Returns a client that always uses the same region. Creates it on first use. */
  async client(region: RegionName, name = REPORTER): Promise<Client> {
    return this.#connect(`${name}@${region}`, [region])
  }

  async #connect(name: string, regions: readonly RegionName[]): Promise<Client> {
    const known = this.#clients.get(name)
    if (known) return known
    const client = await connect({
      urls: regions.map((region) => this.#options.wires.url(USERS, region)),
      // Listing sessions needs the larger scope.
      token: name.startsWith(REPORTER) ? TOKENS.admin : TOKENS.write,
      timeout: CLIENT_TIMEOUT_MS,
      connection: CONNECTION,
    })
    this.#clients.set(name, client)
    return client
  }

  /** Makes calls until the signal aborts. Resolves when every call has ended. */
  async work(users: readonly User[], plan: UserPlan, random: Prng, signal: AbortSignal): Promise<void> {
    const meanMs = (users.length * 1_000 * plan.burst) / this.#options.rate
    await Promise.all(users.map((user) => this.#live(user, plan, random.fork(user.name), meanMs, signal)))
  }

  /** Connects the users of a round. Call it before the first fault, which could keep them from connecting. */
  async gather(plan: UserPlan): Promise<User[]> {
    const users: User[] = []
    for (const region of REGIONS)
      for (let index = 1; index <= plan.settled; index++) {
        const name = `${region}${index}`
        const client = await this.client(region, name)
        users.push({ name, client, target: () => this.#targetIn(region, client) })
      }
    for (let index = 1; index <= plan.roaming; index++) {
      const name = `roaming${index}`
      const home = index % REGIONS.length
      const client = await this.#connect(name, [...REGIONS.slice(home), ...REGIONS.slice(0, home)])
      users.push({ name, client, target: () => this.#roamingTarget(client) })
    }
    return users
  }

  async #live(user: User, plan: UserPlan, random: Prng, meanMs: number, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await pause(Math.min(random.exponential(meanMs), 10 * meanMs), signal)
      if (signal.aborted) return
      const calls = Array.from({ length: plan.burst }, () => this.#step(user, plan, random))
      await Promise.all(calls)
    }
  }

  async #step(user: User, plan: UserPlan, random: Prng): Promise<void> {
    const target = user.target()
    // Drawn in any case, so that the following draws do not depend on it.
    const step = drawStep(user.name, ++this.#n, plan, random, target?.region ?? '')
    if (target === undefined) return
    await (this.#users.perform(step, target) ?? this.#users.perform({ ...step, do: 'create' }, target))
  }

  /** Reads a session of this round. Resolves when the call has ended. */
  async look(session: ObservedSession, region: RegionName, read: Level): Promise<void> {
    const target = this.#targetIn(region, await this.client(region))
    const n = ++this.#n
    await this.#users.read(
      session,
      { do: 'get', at: 0, n, client: REPORTER, region, slot: -1, read, timeoutMs: 4_000 },
      target,
    )
  }

  /** Creates a session of this round in every region. */
  async probe(region: RegionName): Promise<void> {
    const target = this.#targetIn(region, await this.client(region))
    const n = ++this.#n
    const step: OperationStep = { do: 'create', at: 0, n, client: REPORTER, region, slot: -1 - n, write: 'all' }
    await this.#users.perform({ ...step, timeoutMs: 4_000 }, target)
  }

  /** @param isSameConnection false if the call may have been sent to another server, too */
  #targetIn(region: string, api: Client, isSameConnection = () => true): CallTarget {
    const { regions } = this.#options
    const { server, clock } = regions.find(({ name }) => name === region)!
    const { incarnation } = server
    return {
      region,
      incarnation,
      members: REGIONS.length,
      get wall() {
        return clock.span
      },
      // A region that has just started, and whose only peer has a wrong clock, cannot know which is right.
      get hasWrongClock() {
        return regions.some((each) => each.clock.isWrong)
      },
      api,
      isSameProcess: () => isSameConnection() && server.incarnation === incarnation,
    }
  }

  #roamingTarget(api: Client): CallTarget | undefined {
    const { region, totals } = api.status()
    if (region === undefined) return undefined
    return this.#targetIn(region, api, () => {
      const now = api.status()
      return (
        now.region === region &&
        now.totals.connections === totals.connections &&
        now.totals.repeated === totals.repeated
      )
    })
  }

  async close(): Promise<void> {
    await Promise.all([...this.#clients.values()].map((client) => client.close()))
  }
}

const drawStep = (client: string, n: number, plan: UserPlan, random: Prng, region: string): OperationStep => {
  const kind = random.weighted(plan.weights)
  const level = () => random.weighted(plan.levels) as Level
  const [read, write, timeoutMs] = [level(), level(), random.pick(WAITS_MS)]
  const [slot, field, by] = [random.int(0, plan.slots - 1), `f${random.int(0, 2)}`, random.int(1, 9)]
  const [ownId, isShort, idleMs] = [random.chance(0.1), random.chance(0.15), random.int(3_000, 20_000)]
  const lifeMs = random.chance(0.08) ? random.int(5_000, 40_000) : undefined
  return {
    do: kind,
    at: 0,
    n,
    client,
    region,
    slot,
    read,
    write,
    timeoutMs,
    ...((kind === 'set' || kind === 'save') && { field }),
    by,
    ...(plan.padBytes > 0 && { padBytes: plan.padBytes }),
    ...(ownId && { ownId }),
    ...(isShort && { idleMs }),
    ...(lifeMs !== undefined && { lifeMs }),
  }
}
