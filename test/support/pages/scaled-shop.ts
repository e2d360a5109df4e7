/** The shop of docs/operations/auto-scaling.md in both its set-ups, on a platform that starts and stops its machines. */
import { spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { freePort } from '../free-port.js'
import type { Host, MachineNetwork } from '../machines/networks.js'
import { BARE_ENV } from '../processes/bare-env.js'
import { output } from '../processes/program.js'
import { BIN } from '../processes/sojourn-process.js'
import { PostgresServer } from '../services/postgres.js'
import { ROOT } from '../sources.js'
import { until } from '../until.js'
import { codeUnder } from './fleet.js'
import { APPS, SEVERAL_REGIONS, snippetWith } from './regional-shop.js'
import { ShopInstance } from './shop-instance.js'
import { missingAt, Traffic } from './shop-traffic.js'
import { applyDiff, emptyDirectory } from './snippets.js'

const AUTO_SCALING = 'docs/operations/auto-scaling.md'
const SERVERS = 'docs/operations/servers.md'
const REGIONS = ['eu', 'us']
const CART = ['tea', 'jam']
const RETURNING_USERS = 32

/** The app of "With servers". */
export const CLIENT_APP = applyDiff(APPS.oneMachine, snippetWith(AUTO_SCALING, 'connect('))

/** The machines, files and host names that the parts of a shop share. */
export class Platform {
  readonly network: MachineNetwork
  readonly folder: string
  /** The variables of every process. */
  readonly env: NodeJS.ProcessEnv
  /** The ports that stand for 7400 and 7401. */
  readonly #ports: readonly number[]

  private constructor(network: MachineNetwork, folder: string, ports: readonly number[]) {
    this.network = network
    this.folder = folder
    this.#ports = ports
    const NODE_OPTIONS = `--import "${join(ROOT, 'test/support/pages/host-names.mjs')}"`
    this.env = { NODE_OPTIONS, TEST_HOSTS: join(folder, 'hosts') }
    for (const region of REGIONS) this.point(region, [])
  }

  static async create(network: MachineNetwork): Promise<Platform> {
    const folder = await emptyDirectory()
    onTestFinished(() => rm(folder, { recursive: true }))
    return new Platform(network, folder, [await freePort(), await freePort()])
  }

  /** Gives a host name the addresses of these machines. */
  point(name: string, hosts: readonly Host[]): void {
    const addresses = hosts.map(({ address }) => address).join() || this.network.nowhere
    appendFileSync(this.env.TEST_HOSTS!, `${addresses} ${name}.localhost\n`)
  }

  /** Replaces the host names and ports of the pages with those of the test. */
  localize(text: string): string {
    return text
      .replace(/sessions\.(\w+)\.example\.net/g, 'sessions-$1.localhost')
      .replaceAll('.shop.example', '.localhost')
      .replace(/\b740([01])\b/g, (_, digit) => String(this.#ports[digit]))
  }
}

/** One set-up of the page. */
export interface SetUp {
  readonly app: string
  envOf(region: string): NodeJS.ProcessEnv
}

/** A server of "Deploy a server in each region", on a machine of its own. */
class ServerMachine {
  log = ''
  readonly #platform: Platform
  readonly #region: string
  readonly #host: Host
  #stop = async (_signal: NodeJS.Signals): Promise<unknown> => undefined

  constructor(platform: Platform, region: string, host: Host) {
    this.#platform = platform
    this.#region = region
    this.#host = host
    platform.point(`sessions-${region}`, [host])
    onTestFinished(() => this.#stop('SIGKILL').then(() => {}))
  }

  async start(): Promise<void> {
    const { folder, env } = this.#platform
    const region = this.#region
    const yaml = snippetWith(SERVERS, 'secretFile')
      .replace(/^ +ap: .*\n/m, '')
      .replace(new RegExp(`\\b(eu|${region})\\b`, 'g'), (name) => (name === 'eu' ? region : 'eu'))
      .replaceAll("'::'", this.#host.address)
    await writeFile(join(folder, `${region}.yaml`), this.#platform.localize(yaml))
    const [program, ...args] = [...this.#host.launcher, process.execPath, BIN, 'serve', '--config', `${region}.yaml`]
    const child = spawn(program!, args, { cwd: folder, env: { ...BARE_ENV, ...env, SOJOURN_ADMIN_PORT: '0' } })
    const { length } = this.log
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (chunk) => {
        this.log += chunk
      })
    const closed = once(child, 'close')
    this.#stop = (signal) => {
      child.kill(signal)
      return closed
    }
    await until(
      () => this.log.includes('"msg":"ready"', length),
      () => `the server of ${region}:\n${this.log}`,
    )
  }

  async stop(): Promise<void> {
    await this.#stop('SIGTERM')
  }

  /** Stops the server, and deletes its data. */
  async loseDisk(): Promise<void> {
    await this.stop()
    await rm(join(this.#platform.folder, 'data', this.#region), { recursive: true })
  }
}

export const withServers = async (platform: Platform) => {
  await output('sh', ['-ec', snippetWith(SERVERS, 'link_secret shop_token')], { cwd: platform.folder })
  const servers: ServerMachine[] = []
  for (const region of REGIONS) servers.push(new ServerMachine(platform, region, await platform.network.addHost()))
  await Promise.all(servers.map((server) => server.start()))
  const SOJOURN_TOKEN = (await readFile(join(platform.folder, 'shop_token'), 'utf8')).trim()
  const COOKIE_KEY = randomBytes(32).toString('base64')
  const urls = REGIONS.map((region) => platform.localize(`ws://sessions.${region}.example.net:7401`))
  return {
    servers,
    app: CLIENT_APP,
    envOf: (region: string) => ({
      SOJOURN_URLS: (region === 'eu' ? urls : urls.toReversed()).join(),
      SOJOURN_TOKEN,
      COOKIE_KEY,
    }),
  }
}

export const withPostgres = async (platform: Platform, regions: readonly string[]): Promise<SetUp> => {
  const server = await PostgresServer.start()
  onTestFinished(() => server[Symbol.asyncDispose]())
  await server.execute(...regions.map((region) => `create database ${region}`))
  const url = await platform.network.urlOf(server)
  const SOJOURN_SECRET = randomBytes(32).toString('base64')
  const oneRegion = applyDiff(APPS.oneMachine, codeUnder('Use PostgreSQL', 'diff'))
  return {
    app: regions.length > 1 ? applyDiff(oneRegion, snippetWith(SEVERAL_REGIONS, 'REGION')) : oneRegion,
    envOf: (REGION) => ({ REGION, SOJOURN_SECRET, DATABASE_URL: new URL(REGION, url).href }),
  }
}

interface AppMachine {
  readonly host: Host
  readonly instance: ShopInstance
}

/** The machines of the app in one region, with their load balancer and their host name. */
class ScalingGroup {
  readonly region: string
  readonly #platform: Platform
  readonly #setUp: SetUp
  /** The machines that the platform has not begun to stop, the oldest first. */
  readonly #machines: AppMachine[] = []
  readonly #everStarted: ShopInstance[] = []
  #sentCount = 0

  constructor(region: string, platform: Platform, setUp: SetUp) {
    this.region = region
    this.#platform = platform
    this.#setUp = setUp
    onTestFinished(() => Promise.all(this.#everStarted.map((instance) => instance.kill())).then(() => {}))
  }

  get instances(): ShopInstance[] {
    return this.#machines.map(({ instance }) => instance)
  }

  /** The output of all its machines so far. */
  get printed(): string {
    return this.#everStarted.map(({ name, printed }) => printed && `${name}: ${printed}`).join('')
  }

  /** The load balancer has no session affinity. */
  balance(): ShopInstance | undefined {
    const healthy = this.instances.filter(({ isInBalancer }) => isInBalancer)
    return healthy[this.#sentCount++ % healthy.length]
  }

  /** Starts machines, and waits until they are healthy. */
  async add(count: number): Promise<void> {
    const { network, folder, env } = this.#platform
    for (let added = 0; added < count; added++) {
      const host = await network.addHost()
      const name = `machine ${this.#everStarted.length + 1} of ${this.region}`
      const settings = { ...env, ...this.#setUp.envOf(this.region), ...host.env }
      const instance = new ShopInstance(name, folder, host.port, settings, host.launcher)
      this.#everStarted.push(instance)
      this.#machines.push({ host, instance })
      this.#publish()
    }
    await Promise.all(this.instances.map((instance) => instance.healthy()))
  }

  /** Takes the oldest machine out of the load balancer, and sends it SIGTERM. Resolves when it has exited. */
  async stopOldest(): Promise<void> {
    const { instance } = this.#machines.shift()!
    this.#publish()
    expect(await instance.stop(), instance.printed).toBe(0)
  }

  /** The oldest machine loses power. It has run the longest, so it has shards, if any machine has. */
  async crashOldest(): Promise<void> {
    const { host, instance } = this.#machines.shift()!
    instance.isHarmed = true
    await host.unplug()
    await instance.kill()
    this.#publish()
  }

  #publish(): void {
    const hosts = this.#machines.map(({ host }) => host)
    this.#platform.point(this.region, hosts)
  }
}

/** The app in each region, and its users, who shop all the time. */
export class ScaledShop {
  readonly #groups: readonly ScalingGroup[]
  readonly #traffic = new Traffic<ScalingGroup>()

  private constructor(groups: readonly ScalingGroup[]) {
    this.#groups = groups
  }

  /** Starts one machine in each region, and then the users. */
  static async open(platform: Platform, setUp: SetUp, regions: readonly string[]): Promise<ScaledShop> {
    await writeFile(join(platform.folder, 'app.mjs'), platform.localize(setUp.app))
    const shop = new ScaledShop(regions.map((region) => new ScalingGroup(region, platform, setUp)))
    await Promise.all(shop.#groups.map((group) => group.add(1)))
    onTestFinished(() => shop.#traffic.stop())
    for (const group of [...shop.#groups, ...shop.#groups]) shop.#traffic.addUser(() => group, CART)
    return shop
  }

  /** Takes a step under traffic. Only the requests at a crashed machine may fail. */
  async step(name: string, action: () => Promise<unknown>): Promise<void> {
    await action()
    await this.#traffic.flows(this.#groups)
    const failures = this.#traffic.failures.filter(({ instance }) => !instance?.isHarmed).map(({ text }) => text)
    expect(failures, `${name}:\n${this.#groups.map(({ printed }) => printed).join('')}`).toEqual([])
  }

  /** Scales from one machine to three, replaces them all, crashes one, and scales back to one. */
  async scaleAndReplace(): Promise<void> {
    const inEachRegion = (name: string, action: (group: ScalingGroup) => Promise<unknown>) =>
      this.step(name, () => Promise.all(this.#groups.map(action)))
    await inEachRegion('scaling out', (group) => group.add(2))
    await inEachRegion('a rolling deploy', async (group) => {
      const stops = []
      for (const _ of group.instances) {
        await group.add(1)
        stops.push(group.stopOldest())
      }
      await Promise.all(stops)
    })
    await this.step('a crash', () => this.#crashIn(this.#groups[0]!))
    await inEachRegion('scaling in', (group) => Promise.all(group.instances.slice(1).map(() => group.stopOldest())))
  }

  /** New sessions avoid the shards of a crashed machine, so the users of earlier visits return at once, too. */
  async #crashIn(group: ScalingGroup): Promise<void> {
    const visits = new Set(this.#traffic.confirmed.filter(({ machine }) => machine === group).map(({ visit }) => visit))
    await group.crashOldest()
    await Promise.all([...visits].slice(-RETURNING_USERS).map((visit) => group.balance()!.send('/', visit)))
  }

  /** Stops the users. Every region must then show each confirmed login, item and logout. */
  async expectLedger(): Promise<void> {
    await this.step('the last requests', async () => {})
    await this.#traffic.stop()
    const { confirmed } = this.#traffic
    for (const group of this.#groups) {
      let missing = confirmed
      const hasAll = async () => {
        missing = await missingAt(group.balance()!, missing)
        return missing.length === 0
      }
      await until(
        hasAll,
        () => `${group.region} to show ${missing.map(({ item, visit }) => `${item} of ${visit.user}`)}`,
      )
    }
  }
}
