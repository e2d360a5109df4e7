/** Two or three regions of the production app, and the network between them. */

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import type { RegionOptions } from '@sojourn/region'
import type { Exit, StopSignal } from '../child.js'
import { holdsWithin, pause, until } from '../pause.js'
import { Supervisor } from '../supervisor.js'
import { type RegionName, Wires } from '../wires.js'
import { Instance } from './instance.js'
import type { Survey } from './probe.js'
import type { Balancer } from './shop.js'

/** An instance that takes longer to start is killed, and replaced. */
const MAX_START_MS = 120_000
const MAX_STARTS = 3
const RESTART_MS = 10_000

/** The region and the number of an instance, which its replacements keep. */
export type InstanceName = `${RegionName}${1 | 2}`

export interface RegionsOptions {
  /** The installed app. */
  readonly app: string
  /** Undefined for stores in directories beside the app. */
  readonly databaseUrl: string | undefined
  /** Options of `openRegion`. */
  readonly region: Partial<RegionOptions> & { readonly shards: number }
  /**
   * With a load balancer, users reach the healthy instances, and peers dial any. Without one, an instance gets requests
   * from the moment it listens until it is told to stop, even if it has yet to catch up, and peers dial the first.
   */
  readonly hasBalancer: boolean
  readonly log: (text: string) => void
  readonly violated: (text: string) => void
}

const regionOf = (name: InstanceName) => name.slice(0, -1) as RegionName

export class Regions {
  wires!: Wires
  readonly #options: RegionsOptions
  readonly #secret = randomBytes(32).toString('base64url')
  readonly #locations = new Map<RegionName, string>()
  readonly #supervisors = new Map<InstanceName, Supervisor<Instance>>()
  /** The instances that have come far enough to get requests. */
  readonly #started = new WeakSet<Instance>()
  #locationCount = 0
  #pickCount = 0

  constructor(options: RegionsOptions) {
    this.#options = options
  }

  get names(): RegionName[] {
    return [...this.#locations.keys()]
  }

  get shardCount(): number {
    return this.#options.region.shards
  }

  get isInDatabase(): boolean {
    return this.#options.databaseUrl !== undefined
  }

  async open(names: readonly InstanceName[]): Promise<void> {
    this.wires = await Wires.open((region) => {
      const instances = this.#instancesOf(region)
      return (this.#options.hasBalancer ? this.#next(instances) : instances[0])?.links
    })
    for (const region of new Set(names.map(regionOf))) this.#addLocation(region)
    await Promise.all(names.map((name) => this.start(name)))
  }

  #addLocation(region: RegionName): void {
    const { app, databaseUrl } = this.#options
    const name = `${region}${++this.#locationCount}`
    this.#locations.set(region, databaseUrl ? `${databaseUrl}?prefix=${name}_` : join(app, '..', name))
  }

  /** The latest process of this name, which may have ended. */
  instance(name: InstanceName): Instance | undefined {
    return this.#supervisors.get(name)?.child
  }

  #instancesOf(...regions: readonly RegionName[]): Instance[] {
    return regions
      .flatMap((region) => ([1, 2] as const).flatMap((number) => this.instance(`${region}${number}`) ?? []))
      .filter(({ isListening, isStopped }) => isListening && (this.#options.hasBalancer || !isStopped))
  }

  #next(instances: readonly Instance[]): Instance | undefined {
    return instances[this.#pickCount++ % instances.length]
  }

  readonly pick: Balancer = (region) =>
    this.#next(this.#instancesOf(region).filter(({ isHealthy }) => isHealthy || !this.#options.hasBalancer))

  /** Resolves when the instance gets requests. */
  async start(name: InstanceName): Promise<Instance> {
    const { hasBalancer, log, violated } = this.#options
    const beforeRestart = (instance: Instance, exit: Exit) => {
      // The wait for health may time out on a busy machine.
      if (hasBalancer && !this.#started.has(instance)) log(`${name} did not start, and ended with ${exit}`)
      else violated(`${name} has ended by itself with ${exit}`)
      return pause(RESTART_MS)
    }
    const supervisor = new Supervisor(() => this.#spawn(name), beforeRestart).start()
    this.#supervisors.set(name, supervisor)
    await until(`${name} to start`, () => this.#started.has(supervisor.child!), MAX_STARTS * MAX_START_MS)
    return supervisor.child!
  }

  #spawn(name: InstanceName): Instance {
    const { app, hasBalancer, log } = this.#options
    const region = regionOf(name)
    const others = this.names.filter((peer) => peer !== region)
    const peers = Object.fromEntries(others.map((peer) => [peer, this.wires.url(region, peer)]))
    const OPTIONS = JSON.stringify({ ...this.#options.region, region, peers, listen: { port: 0 } })
    const env = { OPTIONS, DATABASE_URL: this.#locations.get(region), SOJOURN_SECRET: this.#secret }
    const instance = new Instance(app, env, (line) => log(`${name} says: ${line}`))
    if (hasBalancer) void instance.ready()
    const isUp = () => (hasBalancer ? instance.isHealthy : instance.isListening)
    void holdsWithin(MAX_START_MS, isUp, 20).then((has) =>
      has ? this.#started.add(instance) : instance.signal('SIGKILL'),
    )
    return instance
  }

  async stop(name: InstanceName, signal: StopSignal): Promise<void> {
    const exit = await this.#supervisors.get(name)!.release()?.stop(signal)
    if (signal === 'SIGTERM' && exit) this.#options.violated(`the stop of ${name} ended with ${exit}`)
  }

  /** Adds a region with an empty store and one instance. */
  async add(region: RegionName): Promise<void> {
    for (const peer of this.names)
      for (const instance of this.#instancesOf(peer))
        await instance.call('addPeer', region, this.wires.url(peer, region))
    this.#addLocation(region)
    await this.start(`${region}1`)
  }

  async remove(region: RegionName): Promise<void> {
    await this.stop(`${region}1`, 'SIGKILL')
    this.#locations.delete(region)
    for (const instance of this.#instancesOf(...this.names)) await instance.call('removePeer', region)
  }

  async survey(): Promise<Survey> {
    const shardsOf = async (region: RegionName) => {
      const answers = await Promise.all(this.#instancesOf(region).map((instance) => instance.call('shards')))
      return [region, answers.flatMap((shards) => shards ?? [])] as const
    }
    return Object.fromEntries(await Promise.all(this.names.map(shardsOf)))
  }
}
