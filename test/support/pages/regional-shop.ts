/** The machines of the production guide as folders and loopback addresses of this one, with their load balancers. */
import { randomBytes } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import { mkdir, rm, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { freePort } from '../free-port.js'
import { output } from '../processes/program.js'
import { ROOT } from '../sources.js'
import { until } from '../until.js'
import { ShopInstance } from './shop-instance.js'
import { applyDiff, commandOf, emptyDirectory, snippetsOfPage } from './snippets.js'

export const ONE_MACHINE = 'docs/operations/one-machine.md'
export const SEVERAL_REGIONS = 'docs/operations/regions.md'
export const BACKUP_PAGE = 'docs/operations/backup.md'
export const REGIONS = ['eu', 'us', 'ap']

/** A machine's instances. */
export const SLOTS = [0, 1]

export const snippetWith = (page: string, text: string): string =>
  snippetsOfPage(page).find(({ code }) => code.includes(text))!.code

const firstApp = snippetWith(ONE_MACHINE, 'app.listen')
const twoRegionsApp = applyDiff(firstApp, snippetWith(SEVERAL_REGIONS, 'REGION'))

const METRICS = `import { register } from 'prom-client'
import { registerMetrics } from 'sojourn/metrics'
registerMetrics(sessions, register)
app.get('/metrics', async (_req, res) => res.send(await register.metrics()))
`

/** The app after "Add a region", with the metrics that the bad week reads. */
const regionalApp = twoRegionsApp.replace("'us']", "'us', 'ap']").replace("app.get('/health'", `${METRICS}$&`)

export const APPS = {
  oneMachine: firstApp,
  twoRegions: twoRegionsApp,
  regional: regionalApp,
  /** For a private network. */
  plain: regionalApp.replace('wss://', 'ws://'),
}

/** A handler that never returns. It uses no processor time, unlike an endless loop. */
const HUNG_HANDLER = "app.post('/hang', () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0))\n"

/** The secret, the addresses and the host names that the machines of a shop share. */
export class Network {
  readonly secret = randomBytes(32).toString('base64')
  /** The port that stands for 7400. */
  readonly linkPort: number
  readonly hostsFile: string
  #addressCount = 0

  private constructor(linkPort: number, hostsFile: string) {
    this.linkPort = linkPort
    this.hostsFile = hostsFile
  }

  static async create(): Promise<Network> {
    const folder = await emptyDirectory()
    onTestFinished(() => rm(folder, { recursive: true }))
    const network = new Network(await freePort(), join(folder, 'hosts'))
    const nowhere = network.newAddress()
    for (const region of REGIONS) network.point(region, nowhere)
    return network
  }

  newAddress(): string {
    return `127.0.0.${2 + this.#addressCount++}`
  }

  point(region: string, address: string): void {
    appendFileSync(this.hostsFile, `${address} ${region}.localhost\n`)
  }
}

export class Machine {
  readonly region: string
  readonly folder: string
  readonly address: string
  /** The latest instance in each slot. */
  readonly instances: ShopInstance[] = []
  readonly #everStarted: ShopInstance[] = []
  readonly #network: Network
  /** The folder that stands for /var/lib/shop. */
  readonly #disk: string
  #sentCount = 0

  private constructor(region: string, network: Network, folder: string, disk: string) {
    this.region = region
    this.folder = folder
    this.address = network.newAddress()
    this.#network = network
    this.#disk = disk
  }

  static async create(region: string, network: Network, disk?: string): Promise<Machine> {
    const folder = await emptyDirectory()
    const machine = new Machine(region, network, folder, disk ?? join(folder, 'lib'))
    onTestFinished(async () => {
      await machine.kill()
      await rm(folder, { recursive: true })
    })
    await mkdir(machine.#disk, { recursive: true })
    return machine
  }

  /** The output of all its instances so far. */
  get printed(): string {
    return this.#everStarted.map(({ printed }) => printed).join('')
  }

  /** Replaces the paths, hosts and ports of the pages with those of this machine. */
  localize(text: string): string {
    const { linkPort } = this.#network
    return text
      .replaceAll('/var/lib/shop', this.#disk)
      .replace('{ port: 7400', `{ host: '${this.address}', port: ${linkPort}`)
      .replace('.shop.example:7400', `.localhost:${linkPort}`)
  }

  shell(script: string): Promise<string> {
    const env = { NODE_OPTIONS: this.#nodeOptions, TEST_HOSTS: this.#network.hostsFile }
    return output('timeout', ['120', 'sh', '-ec', this.localize(script)], { cwd: this.folder, env })
  }

  /** Runs the guide's link check. */
  async checkLinks(): Promise<void> {
    await this.shell(snippetWith(SEVERAL_REGIONS, 'status --check'))
  }

  /** Installs an app for the next starts. `modules` is the node_modules with the version of Sojourn to use. */
  async install(app: string, modules = join(ROOT, 'node_modules')): Promise<void> {
    await rm(join(this.folder, 'node_modules'))
    await symlink(modules, join(this.folder, 'node_modules'))
    const code = app.replace('const server =', `${HUNG_HANDLER}$&`)
    await writeFile(join(this.folder, 'app.mjs'), this.localize(code))
  }

  /** Starts the instance of a slot, unless it runs. Resolves once it answers or has exited. */
  async launch(slot: number): Promise<ShopInstance> {
    if (this.instances[slot]?.isRunning) return this.instances[slot]
    const instance = new ShopInstance(`instance ${slot} of ${this.region}`, this.folder, await freePort(), {
      NODE_OPTIONS: this.#nodeOptions,
      TEST_HOSTS: this.#network.hostsFile,
      REGION: this.region,
      SOJOURN_SECRET: this.#network.secret,
    })
    this.instances[slot] = instance
    this.#everStarted.push(instance)
    await instance.started()
    return instance
  }

  /** Starts the missing instances. The first one gets the shard and the link port, until it has a keeper. */
  async launchAll(): Promise<void> {
    await this.launch(SLOTS[0]!)
    await Promise.all(SLOTS.map((slot) => this.launch(slot)))
  }

  /** Starts the missing instances, and waits until all are healthy. */
  async start(): Promise<void> {
    await this.launchAll()
    await Promise.all(this.instances.map((instance) => instance.healthy()))
  }

  /** The steps of "Restart" in the guide. */
  async restart(slots = SLOTS): Promise<void> {
    for (const slot of slots) {
      await this.stop([slot])
      await (await this.launch(slot)).healthy()
    }
  }

  async stop(slots = SLOTS): Promise<void> {
    const codes = await Promise.all(slots.map((slot) => this.instances[slot]!.stop()))
    expect(codes, this.printed).toEqual(slots.map(() => 0))
  }

  async kill(slots = SLOTS, { withKeeper = true } = {}): Promise<void> {
    await Promise.all(slots.map((slot) => this.instances[slot]?.kill({ withKeeper })))
  }

  /** Waits until a keeper runs the shard, and returns its pid and the instance that has started it. */
  keeper(formerPid?: number): Promise<{ pid: number; parent: ShopInstance }> {
    const find = async () => {
      const status = await this.shell(`${commandOf(ONE_MACHINE, 'status')} || true`)
      const pid = Number(/\((\d+)\) keeper +ready +all /.exec(status)?.[1])
      const parent = this.instances.find(({ keeperPid }) => keeperPid === pid)
      return pid !== formerPid && parent !== undefined && { pid, parent }
    }
    return until(find, () => `a keeper in ${this.region}. Its instances printed:\n${this.printed}`)
  }

  /** The load balancer's choice for the next request, which it never repeats. If it has none, any request fails. */
  balance(): ShopInstance | undefined {
    const healthy = this.instances.filter((instance) => instance.isInBalancer)
    return healthy[this.#sentCount++ % healthy.length]
  }

  get #nodeOptions(): string {
    return `--import "${join(ROOT, 'test/support/pages/host-names.mjs')}"`
  }
}
