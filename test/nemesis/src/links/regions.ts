/** Two or three regions of the production app, and the network between them. */
import { randomBytes } from 'node:crypto'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { holdsWithin } from '../pause.js'
import type { RegionName } from '../schedule.js'
import { Instance, installApp } from '../soak/instance.js'
import { Wan } from '../wan.js'
import type { Survey } from './judge.js'

/** No session expires during a run, and no read writes a renewal, so that the users' changes are the only ones. */
const SESSION = { idleTimeout: '7d', touchGranularity: '1d' }
const MAX_START_MS = 90_000

const MIDDLEWARE_LINE = /^app\.use\(express\.json\(\), session\((.*)\)\)$/m
const BOTH_MIDDLEWARES = `const [plain, following] = [false, true].map((follow) => session({ ...$1, follow }))
app.use(express.json(), (req, res, next) => (req.url.endsWith('?follow') ? following : plain)(req, res, next))`

/** Gives the requests with `?follow` the option of that name, so that travellers and other users share an app. */
const addFollow = (file: string): void => {
  const code = readFileSync(file, 'utf8')
  if (!MIDDLEWARE_LINE.test(code)) throw new Error(`examples/production/app.js has no line ${MIDDLEWARE_LINE}`)
  writeFileSync(file, code.replace(MIDDLEWARE_LINE, BOTH_MIDDLEWARES))
}

export interface RegionsOptions {
  /** An empty directory, for the app and the stores. */
  readonly directory: string
  /** Undefined for stores in directories. */
  readonly databaseUrl: string | undefined
  readonly shards: number
  /** The option of that name, in bytes. */
  readonly memory: number
  readonly note: (text: string) => void
}

interface Member {
  readonly location: string
  /** The instances that get requests. Peers dial the first one. */
  readonly instances: Instance[]
}

export class Regions {
  wan!: Wan
  readonly #options: RegionsOptions
  readonly #app: string
  readonly #secret = randomBytes(32).toString('base64url')
  readonly #members = new Map<RegionName, Member>()
  /** All processes, including those that start or stop. */
  readonly #running = new Set<Instance>()
  #locationCount = 0
  #turn = 0
  #isClosed = false

  constructor(options: RegionsOptions) {
    this.#options = options
    this.#app = installApp(options.directory, true)
    addFollow(this.#app)
  }

  get names(): RegionName[] {
    return [...this.#members.keys()]
  }

  get shardCount(): number {
    return this.#options.shards
  }

  get isInDatabase(): boolean {
    return this.#options.databaseUrl !== undefined
  }

  /** Starts `eu` and `us`. */
  async open(): Promise<void> {
    this.wan = await Wan.open((region) => this.instancesOf(region)[0]?.links)
    for (const region of ['eu', 'us'] as const) this.#members.set(region, this.#newMember(region))
    await Promise.all(this.names.map((region) => this.start(region)))
  }

  #newMember(region: RegionName): Member {
    const { directory, databaseUrl } = this.#options
    const name = `${region}${++this.#locationCount}`
    return { location: databaseUrl ? `${databaseUrl}?prefix=${name}_` : join(directory, name), instances: [] }
  }

  instancesOf(region: RegionName): readonly Instance[] {
    return this.#members.get(region)?.instances ?? []
  }

  /** The choice of the region's load balancer; undefined while the region is stopped. */
  pick(region: RegionName): Instance | undefined {
    const instances = this.instancesOf(region)
    return instances[this.#turn++ % instances.length]
  }

  /** Starts an instance, which gets requests as soon as it listens, even if it has yet to catch up. */
  async start(region: RegionName): Promise<Instance> {
    if (this.#isClosed) throw new Error('the run has ended')
    const { shards, memory, note } = this.#options
    const { location, instances } = this.#members.get(region)!
    const others = this.names.filter((peer) => peer !== region)
    const peers = Object.fromEntries(others.map((peer) => [peer, this.wan.wires.url(region, peer)]))
    const options = { region, shards, memory, peers, listen: { port: 0 }, session: SESSION, expectEmpty: true }
    const env = { OPTIONS: JSON.stringify(options), DATABASE_URL: location, SOJOURN_SECRET: this.#secret }
    const instance = new Instance(this.#app, env, (line) => note(`${region} says: ${line}`))
    this.#running.add(instance)
    void instance.ended.then((code) => {
      this.#running.delete(instance)
      if (instances.includes(instance) && !this.#isClosed) note(`${region} has ended by itself with ${code}`)
    })
    await holdsWithin(MAX_START_MS, () => instance.isListening || !this.#running.has(instance), 20)
    if (!instance.isListening) throw new Error(`an instance of ${region} did not start`)
    instances.push(instance)
    return instance
  }

  /** Takes the region's newest instance out of the load balancer, and ends it. */
  async stop(region: RegionName, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const instance = this.#members.get(region)!.instances.pop()!
    const timer = setTimeout(() => instance.stop('SIGKILL'), MAX_START_MS)
    const code = await instance.stop(signal)
    clearTimeout(timer)
    if (signal === 'SIGTERM' && code !== 0) throw new Error(`the stop of ${region} ended with ${code}`)
  }

  /** Adds a region with an empty store. */
  async add(region: RegionName): Promise<void> {
    for (const peer of this.names)
      for (const instance of this.instancesOf(peer))
        await instance.call('addPeer', region, this.wan.wires.url(peer, region))
    this.#members.set(region, this.#newMember(region))
    await this.start(region)
  }

  async remove(region: RegionName): Promise<void> {
    await this.stop(region, 'SIGKILL')
    this.#members.delete(region)
    for (const instance of this.names.flatMap((peer) => this.instancesOf(peer)))
      await instance.call('removePeer', region)
  }

  async survey(): Promise<Survey> {
    const shardsOf = async (region: RegionName) => {
      const answers = await Promise.all(this.instancesOf(region).map((instance) => instance.call('shards')))
      return [region, answers.flatMap((shards) => shards ?? [])] as const
    }
    return Object.fromEntries(await Promise.all(this.names.map(shardsOf)))
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#running].map((instance) => instance.stop('SIGKILL')))
    await this.wan?.wires.close()
  }
}
