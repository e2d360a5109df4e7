/**
 * The instances of one app behind a load balancer, which checks their health as docs/operations/one-machine.md advises, and
 * the servers that run its shards, if it has any. No supervisor replaces a process, because each day decides that.
 */

import { Instance, type Request, type Response } from '../app/instance.js'
import type { Exit, StopSignal } from '../child.js'
import { freePort } from '../free-port.js'
import { holdsWithin, pause } from '../pause.js'
import { openProxy, type TcpProxy } from '../proxy.js'
import { ServeProcess } from '../serve-process.js'

const HOST = '127.0.0.1'
const CHECK_EVERY_MS = 1_000
const CHECKS_TO_FALL = 3
const MAX_START_MS = 90_000

export interface Backend {
  readonly instance: Instance
  /** The way by which the other instances call this one. */
  readonly inbound: TcpProxy
  failedChecks: number
}

export interface DeployedServer {
  readonly instance: ServeProcess
  /** The way by which the other processes call this one. */
  readonly inbound: TcpProxy
}

/** Chooses a port for the calls of other processes, and puts a proxy in front of it. */
const openInbound = async () => {
  const port = await freePort()
  const inbound = await openProxy({ host: HOST, port })
  return { port, inbound, advertise: new URL(inbound.url).host }
}

export class Deployment {
  readonly servers: DeployedServer[] = []
  /** True if the instances that start from now on leave the shards to servers. */
  usesServers = false
  readonly backends: Backend[] = []
  readonly env: NodeJS.ProcessEnv
  readonly printed: string[] = []
  /** The instances whose `/health` has answered 503 since this was cleared. */
  readonly unhealthy = new Set<Backend>()
  readonly #file: string
  readonly #checks = setInterval(() => this.backends.map((backend) => this.#check(backend)), CHECK_EVERY_MS)
  #startCount = 0
  #sentCount = 0

  constructor(file: string, env: NodeJS.ProcessEnv) {
    this.#file = file
    this.env = env
  }

  /** Starts an instance, which gets requests once it is healthy. */
  async add(): Promise<Backend> {
    const { inbound, ...address } = await openInbound()
    const PROCESSES = JSON.stringify({ ...address, ...(this.usesServers && { runsShards: false }) })
    const IS_FIRST = String(this.#startCount++ === 0)
    const instance = new Instance(this.#file, { ...this.env, PROCESSES, IS_FIRST }, (line) => this.printed.push(line))
    const backend = { instance, inbound, failedChecks: CHECKS_TO_FALL }
    this.backends.push(backend)
    return backend
  }

  /** Starts a server on the app's database. */
  async addServer(args: readonly string[] = ['--region', 'eu']): Promise<DeployedServer> {
    const { port, inbound, advertise } = await openInbound()
    const flags = [...args, '--processes-port', String(port), '--processes-advertise', advertise]
    const local = { SOJOURN_PROCESSES_HOST: HOST, SOJOURN_ADMIN_HOST: HOST, SOJOURN_ADMIN_PORT: '0' }
    const env = { ...this.env, ...local, NODE_ENV: 'production', SOJOURN_LOCATION: this.env.DATABASE_URL }
    const server = { instance: new ServeProcess(flags, env, (line) => this.printed.push(line)), inbound }
    this.servers.push(server)
    return server
  }

  /** Starts two servers, if the app uses servers. */
  async addServers(): Promise<void> {
    if (this.usesServers) await Promise.all([this.addServer(), this.addServer()])
  }

  async stopServer(server: DeployedServer, signal: StopSignal): Promise<Exit> {
    this.servers.splice(this.servers.indexOf(server), 1)
    return server.instance.stop(signal).finally(() => server.inbound.close())
  }

  async killServers(): Promise<void> {
    await Promise.all([...this.servers].map((server) => this.stopServer(server, 'SIGKILL')))
  }

  async #check(backend: Backend): Promise<void> {
    const { instance } = backend
    const answer = instance.isListening && instance.send({ method: 'GET', path: '/health' }).catch(() => undefined)
    const { status } = (await Promise.race([answer, pause(CHECK_EVERY_MS)])) || {}
    backend.failedChecks = status === 200 ? 0 : backend.failedChecks + 1
    if (status === 503) this.unhealthy.add(backend)
  }

  async #isReady(): Promise<boolean> {
    if (this.backends.some(({ failedChecks }) => failedChecks > 0)) return false
    const probes = await Promise.all(this.servers.map(({ instance }) => instance.ask('/readyz')))
    return probes.every((response) => response?.ok)
  }

  /** @throws unless all instances and servers become healthy in time */
  async ready(): Promise<void> {
    if (!(await holdsWithin(MAX_START_MS, () => this.#isReady(), 100)))
      throw new Error(`an instance did not become healthy:\n${this.printed.join('\n')}`)
  }

  /** Without a healthy instance, any running one gets the request, so that its own answer shows. */
  async send(request: Request): Promise<Response> {
    const running = this.backends.filter(({ instance }) => instance.isListening)
    const healthy = running.filter(({ failedChecks }) => failedChecks < CHECKS_TO_FALL)
    const candidates = healthy.length > 0 ? healthy : running
    if (candidates.length === 0) throw new Error('no instance is running')
    return candidates[this.#sentCount++ % candidates.length]!.instance.send(request)
  }

  async kill(backend: Backend): Promise<void> {
    this.backends.splice(this.backends.indexOf(backend), 1)
    await Promise.all([backend.instance.stop('SIGKILL'), backend.inbound.close()])
  }

  async killAll(): Promise<void> {
    await Promise.all([this.killServers(), ...[...this.backends].map((backend) => this.kill(backend))])
  }

  close(): Promise<void> {
    clearInterval(this.#checks)
    return this.killAll()
  }
}
