/** Three regions of two instances each, their load balancers, and the faults that hit them. */
import { randomBytes } from 'node:crypto'
import { pause } from '../pause.js'
import { oneOf } from '../processes/random.js'
import { REGIONS, type RegionName } from '../schedule.js'
import { Wires } from '../wires.js'
import { Instance } from './instance.js'

/** Short lifetimes, so that the number of stored sessions stops growing after twice `maxLifetime`. */
export const SESSION = { idleTimeout: 6 * 60_000, maxLifetime: 12 * 60_000 }

export const NAMES = REGIONS.flatMap((region) => [`${region}1`, `${region}2`])
/** No fault stops these, so that their leaks can show. The shards of eu1 come and go, and those of ap stay. */
export const LASTING = ['eu1', 'ap1', 'ap2']
const MORTAL = NAMES.filter((name) => !LASTING.includes(name))

const FAULTS = ['restart', 'restart', 'kill', 'kill', 'outage', 'cut', 'cut', 'silence'] as const
export type Phase = (typeof FAULTS)[number] | 'calm'

/** A fault counts as the cause of failures for this long after it has healed. */
const AFTERMATH_MS = 10_000
/** An instance that takes longer to start or to stop is killed. */
const MAX_WAIT_MS = 120_000

export interface FleetOptions {
  readonly app: string
  readonly databaseUrl: string
  readonly shards: number
  /** The option of that name, in bytes. */
  readonly memory: number
  readonly note: (text: string) => void
  readonly violated: (text: string) => void
}

export class Fleet {
  readonly instances = new Map<string, Instance>()
  phase: Phase = 'calm'
  readonly #options: FleetOptions
  readonly #secret = randomBytes(32).toString('base64url')
  readonly #stopped = new WeakSet<Instance>()
  #wires: Wires | undefined
  #turn = 0
  #isClosed = false

  constructor(options: FleetOptions) {
    this.#options = options
  }

  async open(): Promise<void> {
    this.#wires = await Wires.open((region) => this.#next(region, ({ links }) => links !== undefined)?.links)
    await Promise.all(NAMES.map((name) => this.#start(name)))
  }

  /** The choice of the region's load balancer; undefined if no instance is healthy. */
  pick(region: RegionName): Instance | undefined {
    return this.#next(region, ({ isHealthy }) => isHealthy)
  }

  #next(region: RegionName, fits: (instance: Instance) => boolean): Instance | undefined {
    const found = [1, 2].flatMap((number) => this.instances.get(`${region}${number}`) ?? []).filter(fits)
    return found[this.#turn++ % found.length]
  }

  async #start(name: string): Promise<void> {
    if (this.#isClosed) return
    const { app, databaseUrl, shards, memory, note, violated } = this.#options
    const region = name.slice(0, -1) as RegionName
    const peers = Object.fromEntries(
      REGIONS.filter((peer) => peer !== region).map((peer) => [peer, this.#wires!.url(region, peer)]),
    )
    const OPTIONS = JSON.stringify({ region, shards, memory, peers, listen: { port: 0 }, session: SESSION })
    const env = { OPTIONS, DATABASE_URL: `${databaseUrl}?prefix=${region}_`, SOJOURN_SECRET: this.#secret }
    const instance = new Instance(app, env, (line) => note(`${name} says: ${line}`))
    this.instances.set(name, instance)
    const timer = setTimeout(() => instance.stop('SIGKILL'), MAX_WAIT_MS)
    const hasStarted = await instance.ready()
    clearTimeout(timer)
    const replaced = instance.ended.then(async (code) => {
      this.instances.delete(name)
      if (this.#stopped.has(instance)) return
      // A start may time out on a busy machine.
      if (hasStarted) violated(`${name} has ended by itself with ${code}`)
      else note(`${name} did not start, and ended with ${code}`)
      await pause(AFTERMATH_MS)
      await this.#start(name)
    })
    if (!hasStarted) await replaced
  }

  async #stop(name: string, signal: 'SIGTERM' | 'SIGKILL'): Promise<boolean> {
    const instance = this.instances.get(name)
    if (!instance) return false
    this.#stopped.add(instance)
    const timer = setTimeout(() => instance.stop('SIGKILL'), MAX_WAIT_MS)
    const code = await instance.stop(signal)
    clearTimeout(timer)
    // `close` also kills an instance that is still stopping.
    if (signal === 'SIGTERM' && code !== 0 && !this.#isClosed)
      this.#options.violated(`[LIFE-1] the stop of ${name} ended with ${code}`)
    return true
  }

  async #replace(name: string, signal: 'SIGTERM' | 'SIGKILL', downMs: number): Promise<void> {
    if (!(await this.#stop(name, signal))) return
    await pause(downMs)
    await this.#start(name)
  }

  /** Makes one fault, and heals it. Every fault takes the same number of random values. */
  async disturb(random: () => number, signal: AbortSignal): Promise<void> {
    const [fault, name, region] = [oneOf(FAULTS, random), oneOf(MORTAL, random), oneOf(REGIONS, random)]
    const ms = Math.round(2 + random() * 28) * 1000
    const ways = REGIONS.filter((peer) => peer !== region)
      .slice(0, random() < 0.7 ? 2 : 1)
      .flatMap((peer) => [`${region}>${peer}`, `${peer}>${region}`])
    const { note } = this.#options
    this.phase = fault
    if (fault === 'restart') {
      note(`fault: rolling restart of ${MORTAL.join(', ')}`)
      for (const each of MORTAL) if (!signal.aborted) await this.#replace(each, 'SIGTERM', 0)
    } else if (fault === 'kill' || fault === 'outage') {
      const names = fault === 'kill' ? [name] : ['us1', 'us2']
      note(`fault: kill ${names.join(', ')} for ${ms / 1000} s`)
      await Promise.all(names.map((each) => this.#replace(each, 'SIGKILL', ms)))
    } else {
      note(`fault: ${fault} ${ways.join(' ')} for ${ms / 1000} s`)
      const heal = fault === 'cut' ? this.#wires!.cut(ways) : this.#wires!.spoil(ways, { kind: 'swallow' })
      await pause(ms, signal)
      heal()
    }
    await pause(AFTERMATH_MS, signal)
    this.phase = 'calm'
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(NAMES.map((name) => this.#stop(name, 'SIGKILL')))
    await this.#wires?.close()
  }
}
