/**
 * One process of a simulated region that has several. It runs the real `hostRegion` on a virtual clock, network and
 * shared storage, in the role that the plan gives it (`Role`).
 */

import type { EventSink, SharedEngine, Transport } from '@sojourn/core/internal'
import { hostRegion, isRestored, type Region, type RegionOptions } from '@sojourn/region'
import { simulatedSockets } from '../clients/sockets.js'
import { type HostMachine, SimulatedProcess } from '../machine/host.js'
import { FIXED_MEMORY } from '../machine/process.js'
import { Program } from '../machine/program.js'
import { linkOptions } from '../regions/region.js'
import type { CallTarget } from '../world/calls.js'
import type { World } from '../world/world.js'
import { withDrawnOptions } from './options.js'
import { isNonOwner, type ProcessFaultKind, type Role, type SitePlan } from './plan.js'

const PROCESS_PORT = 7_300
const CLOSED_PORT = 7_301
const LOOPBACK = '//127.0.0.1:'
/** How often a server checks whether a restored region has caught up. */
const READY_POLL_MS = 50
const SERVER_READINESS = { peerWaitMs: 5_000, awaitsAllIfRestored: true, isRemoved: () => false }
const SILENCING_FAULTS: readonly ProcessFaultKind[] = ['process-pause', 'process-apart']
/** A process measures its stalls with a timer, so a pause of this length may count as a second. */
const MIN_STALL_MS = 750
const STALL_WINDOW_MS = 60_000

/** Returns true if a process has stalled three times within a minute. Only then may it report that it stalls. */
const hasKeptStalling = ({ pauses }: SimulatedProcess): boolean => {
  const stalls = pauses.filter(({ from, until }) => until - from >= MIN_STALL_MS)
  return stalls.slice(2).some((third, first) => third.until - stalls[first]!.until <= STALL_WINDOW_MS)
}

/** The region to which the process belongs. */
export interface ProcessHost {
  readonly name: string
  readonly processes: readonly RegionProcess[]
  /** The lowest and the highest wall clock among the region's processes. */
  readonly wall: CallTarget['wall']
  /** Returns a number for a new process, unique in the region. */
  nextIncarnation(): number
  engineFor(host: SimulatedProcess, process: RegionProcess): SharedEngine
  newSink(): EventSink
  readonly adminCalls: { readonly keyRing: NonNullable<RegionOptions['encryption']> }
  /** Returns the machine to which another region's address currently leads. */
  resolveRegion(region: string): string
  /** Called when a process has ended, for any reason. */
  onProcessExit(host: SimulatedProcess): void
}

export class RegionProcess extends Program<SimulatedProcess, Region> {
  override readonly expectedFaultCodes = new Set(['STORE_FAILED', 'STORE_FENCED'])
  override readonly number: number
  readonly role: Role
  /** The open region. Unlike `opened`, it is already set while a restored region is still catching up. */
  hostedRegion: Region | undefined
  /** Opens the region. Runs with moves replace it to change the options. */
  opener: typeof hostRegion = hostRegion
  /** True while the other processes dial a closed port instead of this one's. */
  isUnreachable = false
  /** True if the next start gets a key service that never answers. */
  hasHangingKeys = false
  readonly #host: ProcessHost

  constructor(number: number, role: Role, machine: HostMachine, world: World, host: ProcessHost) {
    super(host.name, machine, world)
    this.number = number
    this.role = role
    this.#host = host
    const { sites, options = {} } = world.plan.processes!
    // The check of the session limit reports a shard that does not answer, and a process in a database an owner.
    // In a directory, a process reports an owner that is paused or cut off for long.
    const { storage, later = [] } = sites[host.name]!
    const faults = world.plan.steps
      .flatMap((step) => (step.do === 'ambush' ? step.steps : step))
      .flatMap((step) => (step.do === 'process-fault' && step.region === host.name ? step.fault : []))
    const hasSilentOwner = faults.some((fault) => SILENCING_FAULTS.includes(fault))
    if ('session.maxPerSubject' in options || [storage, ...later].includes('database') || hasSilentOwner)
      this.expectedFaultCodes.add('UNAVAILABLE')
    // A process that runs no shards reports that all others are down.
    if (this.role === 'caller') this.expectedFaultCodes.add('UNAVAILABLE')
    const rolesIn = (site: SitePlan) => site.processes.map((processPlan) => processPlan.role)
    if (Object.values(sites).flatMap(rolesIn).includes('script')) this.expectedFaultCodes.add('OPTIONS_DIFFER')
    // A non-owner that takes over a shard records no events, so the sink is notified of a gap.
    if (rolesIn(sites[host.name]!).some(isNonOwner)) this.expectedFaultCodes.add('SINK_FAILED')
  }

  protected override isExpectedFault(code: string, message: string): boolean {
    if (code === 'OVERLOADED') return message.includes('keeps blocking its thread') && hasKeptStalling(this.running!)
    return super.isExpectedFault(code, message)
  }

  /** Closes the process, and starts it again. @param whileDown runs in between */
  restart(whileDown: () => void): void {
    const startWhenDown = () => {
      if (this.state === 'closing') return void this.world.time.schedule(READY_POLL_MS, startWhenDown)
      whileDown()
      this.start()
    }
    this.stop()
    startWhenDown()
  }

  /** True if a load balancer would send it calls. */
  get isHealthy(): boolean {
    return this.opened?.health().isHealthy === true && !this.running!.isPaused
  }

  protected override nextIncarnation(): number {
    return this.#host.nextIncarnation()
  }

  protected override createProcess(): SimulatedProcess {
    return new SimulatedProcess(this.hostMachine)
  }

  protected override open(process: SimulatedProcess): Promise<Region> {
    const { role } = this
    const { options = {} } = this.world.plan.processes!
    const drawnOptions = withDrawnOptions(this.#optionsFor(process), options, role, this.#host.newSink())
    const regionOptions =
      options.encryption === 'ring' ? { ...drawnOptions, encryption: this.#host.adminCalls.keyRing } : drawnOptions
    const hangingKeys = this.hasHangingKeys && { encryption: { active: 'a', key: () => new Promise<never>(() => {}) } }
    const pendingRegion = this.opener(
      { ...regionOptions, ...hangingKeys },
      {
        awaitsRestored: role === 'server',
        ...(role === 'server' && { readiness: SERVER_READINESS }),
        isCommand: role === 'command',
        notice() {},
      },
    )
    return pendingRegion.then((region) => {
      if (!process.isAlive()) return region
      this.hostedRegion = region
      return role === 'server' ? this.#waitUntilCaughtUp(region, process) : region
    })
  }

  /** Waits until a restored region has caught up, as `sojourn serve` does. */
  async #waitUntilCaughtUp(region: Region, process: SimulatedProcess): Promise<Region> {
    const { clock } = process
    if (!(await isRestored(region.storage))) return region
    while (!region.readiness.mayOpen) await new Promise<void>((resolve) => clock.after(READY_POLL_MS, resolve))
    return region
  }

  #optionsFor(process: SimulatedProcess): RegionOptions {
    const { name, region, incarnation } = this
    const { plan, random } = this.world
    const { shards, leaseMs } = plan.processes!
    const { clock } = process
    const transport = this.#transportFor(process)
    return {
      memory: FIXED_MEMORY,
      ...plan.options[region],
      region,
      location: region,
      shards,
      ...linkOptions(name, plan.regions, region),
      processes: { host: name, port: PROCESS_PORT, lease: leaseMs },
      ports: {
        clock,
        random: random.fork(`process ${region} ${incarnation}`),
        transport,
        shared: this.#host.engineFor(process, this),
        processes: {
          listen: simulatedSockets({ clock, ports: { transport } }, { onSend() {} }),
          dial: (url, handler, { connectTimeoutMs }) =>
            this.hostMachine.network.dial(process, this.#resolve(url), handler, connectTimeoutMs),
        },
      },
    }
  }

  #resolve(url: string): string {
    const address = url.replace(LOOPBACK, `//${this.name}:`)
    const target = this.#host.processes.find(({ name }) => address.includes(`//${name}:`))
    return target?.isUnreachable ? address.replace(`:${PROCESS_PORT}`, `:${CLOSED_PORT}`) : address
  }

  /** Returns a transport that resolves another region's address to one of its processes. */
  #transportFor(process: SimulatedProcess): Transport {
    const transport = this.hostMachine.network.transport(process)
    return {
      ...transport,
      dial: (url, handler, options) => {
        const address = new URL(url)
        address.hostname = this.#host.resolveRegion(address.hostname)
        return transport.dial(address.href, handler, options)
      },
    }
  }

  protected override onOpened(): void {
    this.report(`open, incarnation ${this.incarnation}`)
  }

  get members(): readonly string[] {
    return this.world.plan.regions
  }

  protected get wall(): CallTarget['wall'] {
    return this.#host.wall
  }

  protected override onExit(process: SimulatedProcess): void {
    this.hostedRegion = undefined
    this.#host.onProcessExit(process)
  }
}
