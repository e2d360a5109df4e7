/**
 * An operator with three servers and an app. A *procedure* of the manual is a list of steps. After each change, the
 * operator looks at the status and the logs, and stops if they name a fault. Meanwhile, users log in and out, and a
 * *ledger* of the confirmed writes checks the answers of the running app, and of an instance that has just started.
 */
import { readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Client, connect } from '@sojourn/client'
import { isSojournError } from '@sojourn/core/internal'
import { commandHere } from '../processes/command-here.js'
import { until } from '../until.js'
import { type Authority, openAuthority } from './certificates.js'
import { openProxy, type TcpProxy } from './proxy.js'
import { temporary } from './replica.js'
import { type Flags, type Server, startServer, TOKENS } from './servers.js'

export const REGIONS = ['eu', 'us', 'ap'] as const
export type RegionName = (typeof REGIONS)[number]

export const FIRST_SECRET = 'the-first-secret-of-the-three-regions'

/** A message that names a slip. The operator stops the procedure at it. */
export class Alarm extends Error {}

/** The errors of a link that a restart does not cause. */
const REFUSAL = /LINK_(SECRET|TLS|CERTIFICATE)|OPTIONS_DIFFER|FRAME_TOO_LARGE|not-websocket|\btls\b/

/** One server's machine. Its proxies keep their addresses across restarts. */
interface Machine {
  server: Server | undefined
  readonly flags: Map<string, string>
  readonly links: TcpProxy
  readonly clients: TcpProxy
}

export class Operator {
  readonly authority: Authority
  /** The token with which new instances of the app start. */
  appToken: string = TOKENS.write
  /** The running instance. */
  app!: Client
  readonly #directory: string
  readonly #machines = new Map<RegionName, Machine>()
  readonly #live: string[] = []
  readonly #ended: string[] = []

  private constructor(directory: string, authority: Authority) {
    this.#directory = directory
    this.authority = authority
  }

  /** Starts the servers and the app. @param prepare changes the files and settings first */
  static async deploy(prepare?: (operator: Operator, region: RegionName) => unknown): Promise<Operator> {
    const operator = new Operator(await temporary(), await openAuthority())
    for (const region of REGIONS) await operator.#addMachine(region)
    for (const region of REGIONS) {
      operator.dial(region, () => 'wss:')
      await prepare?.(operator, region)
    }
    await Promise.all(REGIONS.map((region) => operator.#start(region)))
    await Promise.all(REGIONS.map((region) => operator.#whenLinked(region)))
    operator.app = await operator.#connect()
    await operator.#serveUsers()
    return operator
  }

  async #addMachine(region: RegionName): Promise<void> {
    const proxyTo = (listener: string) => openProxy(() => machine.server?.status().listeners[listener])
    const machine: Machine = {
      server: undefined,
      flags: new Map(),
      links: await proxyTo('links'),
      clients: await proxyTo('clients'),
    }
    this.#machines.set(region, machine)
    const { cert, key } = await this.authority.sign(region)
    const tokens = `operator:admin:${TOKENS.admin}\nshop:write:${TOKENS.write}\n`
    const files = { cert, key, ca: this.authority.cert, secret: FIRST_SECRET, tokens }
    for (const [name, text] of Object.entries(files)) await this.write(region, name, text)
    this.set(region, {
      secretFile: this.path(region, 'secret'),
      tokensFile: this.path(region, 'tokens'),
      reloadInterval: '1h',
      readyPeerWait: '200ms',
      'links.port': '0',
      'links.tls.caFile': this.path(region, 'ca'),
      'clients.port': '0',
      ...this.certificateOf(region, 'links'),
      ...this.certificateOf(region, 'clients'),
    })
  }

  path(region: RegionName, name: string): string {
    return join(this.#directory, `${region}-${name}`)
  }

  write(region: RegionName, name: string, text: string): Promise<void> {
    return writeFile(this.path(region, name), text, { mode: 0o600 })
  }

  async edit(region: RegionName, name: string, change: (lines: string[]) => string[]): Promise<void> {
    const text = await readFile(this.path(region, name), 'utf8')
    await this.write(region, name, change(text.trim().split('\n')).join('\n'))
  }

  /** Returns the settings that give a listener the server's certificate. */
  certificateOf(region: RegionName, listener: string): Flags {
    return {
      [`${listener}.tls.certFile`]: this.path(region, 'cert'),
      [`${listener}.tls.keyFile`]: this.path(region, 'key'),
    }
  }

  /** Changes settings for the next start. Undefined removes one. */
  set(region: RegionName, settings: { readonly [path: string]: string | undefined }): void {
    const { flags } = this.#machines.get(region)!
    for (const [path, value] of Object.entries(settings))
      if (value === undefined) flags.delete(path)
      else flags.set(path, value)
  }

  /** Sets a region's `peers`, with a scheme for each. */
  dial(region: RegionName, schemeOf: (peer: RegionName) => string): void {
    const peers = REGIONS.filter((peer) => peer !== region)
    this.set(region, { peers: peers.map((peer) => `${peer}=${this.addressOf(peer, schemeOf(peer))}`).join() })
  }

  /** The address at which the peers dial a region. */
  addressOf(region: RegionName, scheme: string): string {
    return this.#machines.get(region)!.links.url.replace('ws:', scheme)
  }

  server(region: RegionName): Server {
    return this.#machines.get(region)!.server!
  }

  get #running(): Server[] {
    return [...this.#machines.values()].flatMap(({ server }) => server ?? [])
  }

  /** Runs a command against a server, and returns all that it prints. */
  async command(region: RegionName, ...args: string[]): Promise<string> {
    const admin = ['--admin', this.server(region).url('admin')]
    const { stdout, stderr } = await commandHere([...args, ...admin], { SOJOURN_TOKEN: TOKENS.admin })
    return stdout + stderr
  }

  async #start(region: RegionName): Promise<void> {
    const machine = this.#machines.get(region)!
    const options = { flags: Object.fromEntries(machine.flags), env: { SOJOURN_SECRET: '', SOJOURN_TOKENS: '' } }
    machine.server = await startServer(region, this.path(region, 'data'), options).catch(asAlarm(`${region} exits`))
    await until(() => machine.server!.status().listeners.clients, `${region} to accept clients`)
  }

  /** Waits until each link of a server is live, or has been refused. @throws Alarm */
  async #whenLinked(region: RegionName): Promise<void> {
    const links = () => Object.values(this.server(region).status().replica.links)
    const isRefused = ({ state, lastError }: ReturnType<typeof links>[number]) =>
      state !== 'live' && REFUSAL.test(lastError?.reason ?? '')
    await until(
      () => links().every((link) => link.state === 'live' || isRefused(link)),
      () => `the links of ${region}: ${JSON.stringify(links())}`,
    )
    if (!links().some(isRefused)) return
    // A peer that this server cannot dial may still dial it.
    const peersOf = (server: Server) => server.status().replica.links[region]
    const isSettled = () =>
      this.#running.map(peersOf).every((link) => !link || link.state === 'live' || isRefused(link))
    await until(() => isSettled() || links().every(({ state }) => state === 'live'), `the peers of ${region}`)
    if (links().some(isRefused)) throw new Alarm(await this.command(region, 'status'))
  }

  /**
   * Restarts a server, while users log in and out at the others.
   * @param whileStopped gets the data directory
   * @throws Alarm
   */
  async restart(region: RegionName, whileStopped?: (data: string) => Promise<void>): Promise<void> {
    const machine = this.#machines.get(region)!
    await machine.server!.stop()
    machine.server = undefined
    await whileStopped?.(this.path(region, 'data'))
    await this.#serveUsers()
    await this.#start(region)
    await this.#whenLinked(region)
  }

  /** Does what SIGHUP does. @throws Alarm */
  reload(region: RegionName): void {
    const server = this.server(region)
    server.reload()
    const failure = server.log.find((line) => line.includes('reload failed'))
    if (failure) throw new Alarm(failure)
  }

  #connect(): Promise<Client> {
    return connect({
      urls: [...this.#machines.values()].map(({ clients }) => clients.url.replace('ws:', 'wss:')),
      token: this.appToken,
      tls: { ca: this.authority.cert },
      timeout: '30s',
      connection: { heartbeat: 50, timeout: '30s', maxReconnectDelay: 100, failback: 50 },
    }).catch(asAlarm('the app exits'))
  }

  /** Starts a new instance, and then stops the running one. @throws Alarm */
  async restartApp(): Promise<void> {
    const previous = this.app
    this.app = await this.#connect()
    await previous.close()
  }

  /** One user logs in, and another one out. A call that the end of a connection interrupts is repeated. @throws Alarm */
  async #serveUsers(): Promise<void> {
    const attempt = <T>(call: () => Promise<T>) =>
      until(() => call().catch(unlessInterrupted), 'an answer').catch(asAlarm('the app fails'))
    // A read learns at once that the connection has ended, while a write would wait for its timeout.
    await attempt(() => this.app.count().then(() => true))
    const { id } = await attempt(() => this.app.create({}))
    this.#live.push(id)
    if (this.#live.length < 3) return
    const leaver = this.#live.shift()!
    await attempt(() => this.app.end(leaver).then(() => true))
    this.#ended.push(leaver)
  }

  async #wrongAnswersOf(app: Client): Promise<string[]> {
    const live = await Promise.all(this.#live.map((id) => app.get(id)))
    const ended = await Promise.all(this.#ended.map((id) => app.get(id)))
    return [...live.flatMap((found) => (found ? [] : 'lost')), ...ended.flatMap((found) => (found ? 'revived' : []))]
  }

  /**
   * Serves more users, and waits until the running instance and a new one both agree with the ledger. They may need a
   * moment, for replication and for the choice of their server.
   * @throws Alarm
   */
  async audit(): Promise<void> {
    await this.#serveUsers()
    await this.#serveUsers()
    const started = await this.#connect()
    let wrong: string[] | undefined
    const isClean = async (app: Client) => {
      wrong = await this.#wrongAnswersOf(app).catch(unlessInterrupted)
      return wrong?.length === 0
    }
    try {
      for (const app of [this.app, started])
        await until(
          () => isClean(app),
          () => `a clean ledger at ${app.status().region}: ${wrong}`,
        )
    } finally {
      await started.close()
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.app.close()
    await Promise.all(this.#running.map((server) => server.stop()))
    for (const { links, clients } of this.#machines.values()) await Promise.all([links.close(), clients.close()])
  }
}

const asAlarm =
  (what: string) =>
  (error: unknown): never => {
    throw isSojournError(error) ? new Alarm(`${what}: ${error.message}`) : error
  }

const unlessInterrupted = (error: unknown): undefined => {
  if (!isSojournError(error, 'CONNECTION_LOST') && !isSojournError(error, 'UNAVAILABLE')) throw error
}
