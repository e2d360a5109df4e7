/**
 * A simulated region that consists of one process: a real replica on a virtual clock, disk and network. In runs with
 * apps, it also serves clients.
 */

import type { EventSink } from '@sojourn/core/internal'
import { isSojournError } from '@sojourn/core/internal'
import { openReplica, type Replica, type ReplicaOptions } from '@sojourn/replica'
import type { RegionListener } from '../clients/listener.js'
import { FIXED_MEMORY, type Machine, ReplicaProcess } from '../machine/process.js'
import { Program, REOPEN_DELAY_MS } from '../machine/program.js'
import type { CallTarget } from '../world/calls.js'
import { MAX_CLOCK_SKEW_MS, type PlannedOptions } from '../world/plan.js'
import type { World } from '../world/world.js'

/** The parts of the simulated world that a region uses. */
export interface SimulatedRegionHost {
  /** The regions that currently belong to the cluster. */
  readonly members: ReadonlySet<string>
  /** Called when the region is open. Returns its client listener, if the world has apps. */
  readonly openListener: (
    region: SimulatedRegion,
    replica: Replica,
    process: ReplicaProcess,
  ) => RegionListener | undefined
  /** Called when a link ended with an error. */
  readonly recordProtocolError: (parties: string, reason: string) => void
}

export const LINK_PORT = 7_100
const addressOf = (name: string): string => `ws://${name}:${LINK_PORT}`

/** Returns the options that link a process to the other regions. */
export const linkOptions = (machine: string, regions: readonly string[], ownRegion = machine) => ({
  listen: { host: machine, port: LINK_PORT },
  peers: Object.fromEntries(regions.flatMap((name) => (name === ownRegion ? [] : [[name, addressOf(name)]]))),
  secret: 'a secret for worlds only',
  maxClockSkew: MAX_CLOCK_SKEW_MS,
})

export class SimulatedRegion extends Program<ReplicaProcess, Replica> {
  protected override readonly expectedFaultCodes = new Set([
    'STORE_FAILED',
    'STORE_CORRUPT',
    'STORE_FENCED',
    'SINK_FAILED',
  ])
  readonly machine: Machine
  readonly #host: SimulatedRegionHost
  options: PlannedOptions
  /** Replaces the usual secret at the next start. */
  secrets: Pick<ReplicaOptions, 'secret' | 'acceptedSecret' | 'subjectKey'> = {}
  /** The sink of the option `archive`. */
  archive: EventSink | undefined
  /** The client listener, once the replica is open. */
  listener: RegionListener | undefined
  /** The members that the running process was given. */
  members: readonly string[] = []

  constructor(machine: Machine, options: PlannedOptions, world: World, host: SimulatedRegionHost) {
    super(machine.name, machine, world)
    this.machine = machine
    this.options = options
    this.#host = host
  }

  protected get wall(): CallTarget['wall'] {
    const { wall } = this.machine.clock
    return [wall, wall]
  }

  /** The replica, while it accepts calls. */
  get replica(): Replica | undefined {
    return this.opened
  }

  /** Does nothing if the region has been removed from the cluster. */
  override start(): void {
    if (this.#host.members.has(this.name)) super.start()
  }

  protected override createProcess(incarnation: number): ReplicaProcess {
    return new ReplicaProcess(
      this.machine,
      this.world.random.fork('processes').fork(`${this.name}.${incarnation}`),
      incarnation,
    )
  }

  protected override open({ ports }: ReplicaProcess): Promise<Replica> {
    const { name, options } = this
    this.members = [...this.#host.members].sort()
    const place = { region: name, location: name, ...linkOptions(name, this.members) }
    return openReplica({ memory: FIXED_MEMORY, ...options, ...place, ...this.secrets, ports }, this.archive)
  }

  protected override get mayFailToOpen(): boolean {
    return this.machine.disk.fullParts.size > 0
  }

  protected override onOpened(replica: Replica, process: ReplicaProcess): void {
    const { name, incarnation } = this
    const { recordProtocolError, openListener } = this.#host
    replica.on('link', ({ region, state, code }) => {
      if (!process.isAlive()) return
      this.report(`link with ${region}: ${state}${code ? ` (${code})` : ''}`)
      if (code) recordProtocolError(`${name} and ${region}`, code)
    })
    replica.on('fault', ({ code }) => {
      if (process.isAlive() && code === 'STORE_FENCED') this.#restart(incarnation)
    })
    const { replica: feed, head, sessions } = replica.status()
    this.world.incarnations.push({ region: name, at: this.hostMachine.time.now, incarnation, feed, head })
    this.report(`open, incarnation ${incarnation}, ${sessions} sessions`)
    this.listener = openListener(this, replica, process)
  }

  /** Restarts the region after another owner has taken its store, as a supervisor would. */
  #restart(incarnation: number): void {
    this.hostMachine.time.schedule(REOPEN_DELAY_MS, () => {
      if (this.incarnation !== incarnation || this.state !== 'open') return
      this.stop()
      this.startOnceDown(REOPEN_DELAY_MS)
    })
  }

  protected override async close(replica: Replica): Promise<void> {
    await this.listener?.close()
    await replica.close()
  }

  protected override onExit(): void {
    this.listener = undefined
  }

  /** Notifies the running replica of the current members. */
  syncMembers(): void {
    const replica = this.replica
    if (!replica) return
    const currentMembers = [...this.#host.members].sort()
    try {
      for (const name of this.members) if (!currentMembers.includes(name)) replica.removePeer(name)
      for (const name of currentMembers)
        if (name !== this.name && !this.members.includes(name)) replica.addPeer(name, addressOf(name))
      this.members = currentMembers
    } catch (error) {
      // Another owner has just taken the store. The region will restart with the current members.
      if (!isSojournError(error, 'STORE_FENCED')) throw error
    }
  }
}
