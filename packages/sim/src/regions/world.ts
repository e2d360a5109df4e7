/**
 * The basic kind of world (one simulated run): regions of one process each, and optionally apps that call them over the
 * network. Random plans, scenarios, and the worlds of logins and events all run on it.
 */

import { Clients } from '../clients/clients.js'
import { Disk } from '../machine/disk.js'
import { MachineClock } from '../machine/time.js'
import type { CallTarget } from '../world/calls.js'
import type { FinalState, History, Observation, SessionData } from '../world/history.js'
import type { OperationStep, Plan, Step } from '../world/plan.js'
import type { RunResult } from '../world/result.js'
import { keyOf } from '../world/users.js'
import { describeDifference, World } from '../world/world.js'
import { RegionFaults } from './faults.js'
import { SimulatedRegion, type SimulatedRegionHost } from './region.js'

export class RegionWorld extends World {
  readonly regions: ReadonlyMap<string, SimulatedRegion>
  /** The regions that currently belong to the cluster. */
  readonly members: Set<string>
  readonly faults: RegionFaults
  /** Undefined if the plan has no apps. */
  readonly clients: Clients | undefined

  constructor(plan: Plan) {
    super(plan, 'world', plan.wires, plan.clients !== undefined)
    const { time, network, random } = this
    this.members = new Set(plan.regions)
    const host: SimulatedRegionHost = {
      members: this.members,
      openListener: (...args) => this.clients?.openListener(...args),
      recordProtocolError: (...args) => this.clients?.recordProtocolError(...args),
    }
    this.regions = new Map(
      plan.regions.map((name) => {
        const clock = new MachineClock(time, plan.clocks[name]!)
        const disk = new Disk(time, random.fork(`disk ${name}`), plan.disks[name]!)
        return [name, new SimulatedRegion({ name, clock, disk, time, network }, plan.options[name]!, this, host)]
      }),
    )
    this.faults = new RegionFaults(this, this.regions, this.members)
    this.clients = plan.clients && new Clients(this, plan.clients, this.regions)
  }

  get title(): string {
    return `${this.plan.regions.join(' ')}; faults: ${this.plan.faults.join(' ') || 'none'}`
  }

  get programs(): SimulatedRegion[] {
    return [...this.regions.values()]
  }

  get openRegions(): SimulatedRegion[] {
    return this.programs.filter(({ replica }) => replica !== undefined)
  }

  override start(): void {
    super.start()
    this.clients?.start()
  }

  protected inject(step: Exclude<Step, OperationStep>): void {
    if (step.do === 'fault') this.faults.inject(step)
    else if (step.do === 'client-fault') this.clients?.inject(step)
    else throw new Error('a region of this world has one process')
  }

  protected call({ app, region }: OperationStep, perform: (target: CallTarget) => void): void {
    if (app !== undefined) this.clients?.call(app, perform)
    else if (this.members.has(region)) this.regions.get(region)!.call(perform)
  }

  protected sampleReplicas(): void {
    if (!this.plan.wildClocks) this.faults.disciplineClocks()
    for (const { name: region, replica, incarnation, listener, machine } of this.openRegions)
      this.recordSample(
        { region, status: replica!.status() },
        {
          incarnation,
          ...(listener?.memoryUse && { memoryUse: listener.memoryUse }),
          diskRows: machine.disk.countRows(),
        },
      )
  }

  describeDisagreement(): string | undefined {
    const members = this.programs.filter(({ name }) => this.members.has(name))
    const unopenedRegion = members.find(({ replica }) => replica === undefined)
    if (unopenedRegion) return `${unopenedRegion.name} is ${unopenedRegion.state}`
    return describeDifference(members.map(({ name, replica }) => ({ region: name, status: replica!.status() })))
  }

  protected override async isInAgreement(): Promise<boolean> {
    if (!(await super.isInAgreement())) return false
    const { faults } = this.plan
    if (!faults.includes('rot') && !faults.includes('old-row')) return true
    // Replication does not notice a corrupted row. Only a comparison of digests (checksums of records) finds it.
    for (const { replica } of this.openRegions) await this.runUntilDone(replica!.compareDigests())
    await this.time.advance(2_000)
    return super.isInAgreement()
  }

  healAll(): void {
    this.faults.healAll()
    this.clients?.faults.healAll()
  }

  override async settle(): Promise<void> {
    await this.clients?.settle()
  }

  async readStates(): Promise<FinalState[]> {
    const sessionNameByKey = new Map(
      this.users.sessions.flatMap(({ id, name }) => (id === undefined ? [] : [[keyOf(id), name] as const])),
    )
    const states: FinalState[] = []
    for (const region of this.openRegions) {
      const sessions = new Map<string, Observation>()
      const versions = new Map<string, unknown>()
      const unknownKeys: string[] = []
      const replica = region.replica!
      const scan = async () => {
        sessions.clear()
        unknownKeys.length = 0
        for await (const { handle: key, data, createdAt, expiresAt } of replica.sessions()) {
          const name = sessionNameByKey.get(key)
          if (name === undefined) unknownKeys.push(key)
          sessions.set(name ?? key, { data: data as SessionData, createdAt, expiresAt })
          versions.set(name ?? key, replica.runtime.store.index.get(key)?.version)
        }
      }
      await this.runUntilDone(scan())
      const countPending = () => Object.values(replica.status().pending).reduce((sum, count) => sum + count)
      // Waits for commits to reach the disk, and for the last calls to time out.
      for (let tries = 0; tries < 100 && countPending() > 0; tries++) {
        await this.time.advance(200)
        await this.runUntilDone(scan())
      }
      const { sessions: liveCount, expired, tombstones, cache } = replica.status()
      states.push({
        region: region.name,
        sessions,
        versions,
        unknownKeys,
        status: {
          sessions: liveCount,
          expired,
          tombstones,
          pending: countPending(),
          cacheEntries: cache.entries,
        },
        diskRows: region.machine.disk.countRows(),
        wall: region.machine.clock.wall,
      })
    }
    return states
  }

  override async close(): Promise<void> {
    const { faults } = this.plan
    this.clients?.recordLeftovers()
    if (faults.includes('old-row')) {
      // A start without a saved index scans the rows, and so finds deleted rows that the fault brought back.
      for (const region of this.programs) {
        region.kill()
        region.machine.disk.corruptIndex()
        region.start()
      }
      // Waits until those rows are purged. A region without peers distrusts its clock for a minute.
      await this.time.advance(90_000)
      // A row that is damaged, or whose body was purged, has no readable deadline. It stays for the whole retention time.
      const hasUnreadableRow = this.openRegions.some(({ replica }) => replica!.status().totals.corrupt > 0)
      if (hasUnreadableRow) await this.time.advance(this.retentionMs)
    }
    await super.close()
  }

  countRows(region: string): FinalState['diskRows'] {
    return this.regions.get(region)!.machine.disk.countRows()
  }

  get totals(): Pick<RunResult['totals'], 'faults' | 'clients'> {
    const { faults, clients } = this
    return {
      faults: Object.fromEntries([...faults.injected, ...(clients?.faults.injected ?? [])]),
      clients: clients?.counts ?? {},
    }
  }

  override history(finalStates: Parameters<World['history']>[0]): History {
    return { ...super.history(finalStates), clients: this.clients?.history, clocksStepped: this.faults.clocksStepped }
  }
}
