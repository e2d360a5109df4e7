/** The instances of one app behind a load balancer, which checks their health as docs/production.md advises. */
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { pause } from '../pause.js'
import { openProxy, type TcpProxy } from '../proxy.js'
import { Instance, type Request, type Response } from '../soak/instance.js'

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

const freePort = async (): Promise<number> => {
  const server = createServer().listen(0, HOST)
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return port
}

export class Deployment {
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
    const port = await freePort()
    const inbound = await openProxy({ host: HOST, port })
    const PROCESSES = JSON.stringify({ port, advertise: new URL(inbound.url).host })
    const IS_FIRST = String(this.#startCount++ === 0)
    const instance = new Instance(this.#file, { ...this.env, PROCESSES, IS_FIRST }, (line) => this.printed.push(line))
    const backend = { instance, inbound, failedChecks: CHECKS_TO_FALL }
    this.backends.push(backend)
    return backend
  }

  async #check(backend: Backend): Promise<void> {
    const { instance } = backend
    const answer = instance.isListening && instance.send({ method: 'GET', path: '/health' }).catch(() => undefined)
    const { status } = (await Promise.race([answer, pause(CHECK_EVERY_MS)])) || {}
    backend.failedChecks = status === 200 ? 0 : backend.failedChecks + 1
    if (status === 503) this.unhealthy.add(backend)
  }

  /** @throws unless all instances become healthy in time */
  async ready(): Promise<void> {
    for (
      const end = Date.now() + MAX_START_MS;
      this.backends.some(({ failedChecks }) => failedChecks > 0);
      await pause(100)
    )
      if (Date.now() > end) throw new Error(`an instance did not become healthy:\n${this.printed.join('\n')}`)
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
    await Promise.all([...this.backends].map((backend) => this.kill(backend)))
  }

  close(): Promise<void> {
    clearInterval(this.#checks)
    return this.killAll()
  }
}
