/**
 * A world (one simulated run) whose regions each consist of several processes, which share a directory or database and
 * divide its shards among them. It routes calls to processes, and collects the history that the checkers need.
 */

import type { Wire } from '../machine/network.js'
import type { CallTarget } from '../world/calls.js'
import type { FinalState, History, Observation, OptionsHistory, ShardOpening } from '../world/history.js'
import type { OperationStep, Plan, Step } from '../world/plan.js'
import type { RunResult } from '../world/result.js'
import { describeDifference, World } from '../world/world.js'
import type { SimulatedAdmin } from './admin-calls.js'
import { Batches, SHARED_SUBJECT } from './batches.js'
import { ProcessFaults } from './faults.js'
import { databaseOf, locationsOf } from './location.js'
import { isNonOwner, type ProcessesPlan } from './plan.js'
import type { RegionProcess } from './region-process.js'
import { machineOf, type RunningShard, Site } from './site.js'

/** A round trip between regions. It is shorter than a question's timeout, which would hide a lost answer. */
const LAST_ANSWERS_MS = 250

/** Scripts and commands start this much later, when the apps are running. */
const NON_OWNER_DELAY_MS = 250
/** Time after the regions agree, for sinks to receive their events and for sessions beyond a limit to be ended. */
const BACKGROUND_WORK_MS = 12_000

export class ProcessWorld extends World {
  /** The regions, by name. */
  readonly sites = new Map<string, Site>()
  readonly faults: ProcessFaults
  /** The part of the plan that describes the processes. */
  readonly processes: ProcessesPlan
  /** The starts of replicas that are already recorded in `incarnations`. */
  readonly #recordedOpenings = new Set<string>()
  readonly #batches = new Batches(this)
  readonly #sharedSubjectHandles: { [region: string]: string[] } = {}

  constructor(plan: Plan, processes: ProcessesPlan) {
    super(plan, 'processes', wiresOf(plan, processes), true)
    this.processes = processes
    for (const name of plan.regions) this.sites.set(name, new Site(name, this, processes, this.sites))
    this.faults = new ProcessFaults(this, this.sites)
  }

  get title(): string {
    const { sites, shards, options } = this.processes
    const regions = Object.entries(sites).map(
      ([name, site]) => `${name} has ${site.processes.length} on a ${site.storage}`,
    )
    return `${regions.join(', ')}, ${shards} shards${options ? `, ${JSON.stringify(options)}` : ''}`
  }

  get #openings(): ShardOpening[] {
    return [...this.sites.values()].flatMap(({ openings }) => openings)
  }

  get #adminCalls(): SimulatedAdmin[] {
    return [...this.sites.values()].map(({ adminCalls }) => adminCalls)
  }

  get programs(): RegionProcess[] {
    return [...this.sites.values()].flatMap(({ processes }) => processes)
  }

  protected inject(step: Exclude<Step, OperationStep>): void {
    if (step.do === 'process-fault') this.faults.inject(step)
    // An errand is a batch: calls that one caller makes without awaiting them.
    if (step.do !== 'errand') return
    const process = this.sites.get(step.region)!.process(step.process)
    const { running } = process
    process.call((target) => void this.#batches.run(step, target, () => running!.isAlive()))
  }

  override start(): void {
    for (const program of this.programs)
      if (isNonOwner(program.role)) this.time.schedule(NON_OWNER_DELAY_MS, () => program.start())
      else program.start()
  }

  override async settle(): Promise<void> {
    const { options } = this.processes
    for (const adminCalls of this.#adminCalls) adminCalls.inspectKeys()
    if (!options?.['session.maxPerSubject'] && !options?.['events.sinks']) return
    await this.time.advance(BACKGROUND_WORK_MS)
    for (const { name, processes } of this.sites.values()) {
      const listHandles = async (api: CallTarget['api']) => {
        const handles: string[] = []
        for await (const { handle } of api.sessionsOf(SHARED_SUBJECT)) handles.push(handle)
        this.#sharedSubjectHandles[name] = handles
      }
      processes[0]!.call(
        ({ api }) => void listHandles(api).catch((error) => this.unexpectedErrors.push(`sessionsOf: ${error}`)),
      )
    }
    await this.time.advance(1_000)
  }

  get #optionsHistory(): OptionsHistory | undefined {
    const { options } = this.processes
    if (options === undefined) return undefined
    const events = Object.fromEntries([...this.sites.values()].map((site) => [site.name, site.events]))
    return {
      batches: this.#batches.completed,
      maxPerSubject: options['session.maxPerSubject'] as number | undefined,
      refusesLogins: options['session.atLimit'] === 'refuse',
      sharedSubjectHandles: this.#sharedSubjectHandles,
      events: options['events.sinks'] ? events : undefined,
    }
  }

  /** As behind a load balancer, the next process takes the call if the chosen one is down, or unhealthy on a bad day. */
  protected call(
    { region, process }: Pick<OperationStep, 'region' | 'process'>,
    perform: (target: CallTarget) => void,
  ): void {
    const site = this.sites.get(region)!
    const firstIndex = site.processes.indexOf(site.process(process))
    const candidates = [...site.processes.slice(firstIndex), ...site.processes.slice(0, firstIndex)]
    const healthy = this.faults.isBadDay ? candidates.find(({ isHealthy }) => isHealthy) : undefined
    ;(healthy ?? candidates.find(({ opened }) => opened))?.call(perform)
  }

  protected sampleReplicas(): void {
    for (const { name: region, shards } of this.sites.values())
      for (const { shard, process, replica: status } of shards) {
        const { incarnation } = process
        const { replica: feed, head } = status
        const openingKey = `${region} ${shard} ${incarnation} ${feed}`
        if (!this.#recordedOpenings.has(openingKey))
          this.incarnations.push({ at: this.time.now, region, incarnation, feed, head })
        this.#recordedOpenings.add(openingKey)
        this.recordSample({ region, status }, { incarnation, diskRows: undefined }, shard)
      }
  }

  describeDisagreement(): string | undefined {
    const closedProgram = this.programs.find(({ opened }) => opened === undefined)
    if (closedProgram) return `${closedProgram.name} is not open`
    const pendingRekey = this.#adminCalls.map(({ pendingWork }) => pendingWork).find(Boolean)
    if (pendingRekey) return pendingRekey
    if (this.users.operations.some(({ outcome }) => outcome === 'pending')) return 'some calls are not answered'
    const runningShards = [...this.sites.values()].flatMap((site) =>
      site.shards.map((runningShard) => ({ ...runningShard, region: site.name })),
    )
    for (let shard = 0; shard < this.shardCount; shard++) {
      const owners = runningShards.filter((runningShard) => runningShard.shard === shard)
      const ownerRegions = owners.map(({ region }) => region).sort()
      if (ownerRegions.join() !== [...this.sites.keys()].sort().join())
        return `shard ${shard} runs in: ${ownerRegions.join(' ')}`
      const difference = describeDifference(owners.map(({ region, replica: status }) => ({ region, status })))
      if (difference) return `shard ${shard}: ${difference}`
    }
    return undefined
  }

  /** Reads every session at every process. */
  async readStates(): Promise<FinalState[]> {
    const { operations, sessions } = this.users
    const firstReadIndex = operations.length
    const clientOf = ({ name }: RegionProcess) => `${name}.last`
    for (const process of this.programs) {
      const { region } = process
      const step = { do: 'get', at: this.time.now, n: 0, client: clientOf(process), region, slot: 0 } as const
      process.call((target) => {
        for (const session of sessions) void this.users.read(session, step, target)
      })
    }
    const reads = operations.slice(firstReadIndex)
    await this.time.advance(60_000, () => reads.every(({ outcome }) => outcome !== 'pending'))
    const states = this.programs.map((process) => {
      const ownReads = reads.filter(({ client }) => client === clientOf(process))
      const failedRead = ownReads.find(({ outcome }) => outcome !== 'ok' && outcome !== 'absent')
      if (failedRead)
        this.unexpectedErrors.push(
          `a read at ${process.name} came to ${failedRead.code ?? failedRead.outcome} at the end`,
        )
      const observations = ownReads.flatMap((op): [string, Observation][] =>
        op.seen ? [[op.session.name, op.seen]] : [],
      )
      return this.#stateOf(process, new Map(observations))
    })
    // During a handover, these reads can end before their questions to peers. The world is at rest after the answers.
    const isAtRest = () => states.every(({ region }) => this.#pendingIn(region) === 0)
    if (isAtRest()) return states
    await this.time.advance(LAST_ANSWERS_MS, isAtRest)
    return states.map((state) => ({ ...state, status: { ...state.status, pending: this.#pendingIn(state.region) } }))
  }

  /** Pending commits are left out: a purge of expired sessions may be on its way to the database. */
  #pendingIn(region: string): number {
    return this.sites
      .get(region)!
      .shards.reduce((sum, { replica: { pending } }) => sum + pending.reads + pending.writes, 0)
  }

  #stateOf({ region, hostMachine }: RegionProcess, sessions: ReadonlyMap<string, Observation>): FinalState {
    const { shards, wall } = this.sites.get(region)!
    const expiredCount = [...sessions.values()].filter(({ expiresAt }) => expiresAt <= wall[1]).length
    const sum = (countOf: (shard: RunningShard) => number) => shards.reduce((total, shard) => total + countOf(shard), 0)
    // A shard that is changing its owner reports no count.
    const liveCount = shards.length < this.shardCount ? sessions.size : sum(({ replica }) => replica.sessions)
    return {
      region,
      sessions,
      unknownKeys: [],
      status: {
        // Allows for sessions that expired after the read, and for those that were not read: no user knows their id.
        sessions: Math.min(sessions.size, expiredCount + liveCount),
        expired: sum(({ replica }) => replica.expired),
        tombstones: sum(({ replica }) => replica.tombstones),
        pending: this.#pendingIn(region),
        cacheEntries: sum(({ replica }) => replica.cache.entries),
      },
      diskRows: this.countRows(region),
      wall: hostMachine.clock.wall,
    }
  }

  healAll(): void {
    this.faults.healAll()
  }

  countRows(region: string): FinalState['diskRows'] {
    return this.sites.get(region)!.countRows()
  }

  get totals(): Pick<RunResult['totals'], 'faults' | 'clients'> {
    return {
      faults: Object.fromEntries(this.faults.injected),
      clients: {
        'shards that were opened': this.#openings.length,
        'errands that were answered': this.#batches.completed.length,
      },
    }
  }

  override history(finalStates: Parameters<World['history']>[0]): History {
    const history = super.history(finalStates)
    const { nearMs, sites } = this.processes
    const statementMs = Math.max(...Object.values(sites).map((site) => site.statementMs))
    const maxHealthyDelayMs = Math.max(history.maxHealthyDelayMs + 5 * nearMs, 10 * statementMs)
    const adminCalls = {
      oldKeys: this.#adminCalls.flatMap(({ oldKeys }) => oldKeys),
      missedPeers: this.#adminCalls.flatMap(({ missedPeers }) => missedPeers),
    }
    return {
      ...history,
      adminCalls,
      openings: this.#openings,
      options: this.#optionsHistory,
      maxHealthyDelayMs,
    }
  }
}

/** Returns the network between all processes, and from each to the databases. */
const wiresOf = ({ regions, wires }: Plan, { sites, nearMs }: ProcessesPlan): { readonly [way: string]: Wire } => {
  const localWire: Wire = { latencyMs: nearMs / 2, jitterMs: nearMs / 2, bytesPerMs: 1e5, loss: 0, duplication: 0 }
  const machines = regions.flatMap((region) => [
    ...locationsOf(region, sites[region]!).map(({ name }) => ({ region, name: databaseOf(name) })),
    ...sites[region]!.processes.map((_, number) => ({ region, name: machineOf(region, number) })),
  ])
  const wireBetween = (from: string, to: string) => (from === to ? localWire : wires[`${from}>${to}`]!)
  return Object.fromEntries(
    machines.flatMap((from) => machines.map((to) => [`${from.name}>${to.name}`, wireBetween(from.region, to.region)])),
  )
}
